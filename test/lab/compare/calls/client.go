// etcd's Go client, by gRPC or by the JSON gateway. For the gateway, interceptors send each call
// through net/http, so that a kind of call is written once for both.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"sync/atomic"

	"github.com/golang/protobuf/jsonpb"
	"github.com/golang/protobuf/proto"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	etcd "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

type client = etcd.Client

// gRPC's method → the gateway's path below /v3/.
var gatewayPaths = map[string]string{
	"Range": "kv/range", "Put": "kv/put", "DeleteRange": "kv/deleterange", "Txn": "kv/txn",
	"Compact": "kv/compaction", "Watch": "watch",
	"LeaseGrant": "lease/grant", "LeaseRevoke": "lease/revoke", "LeaseKeepAlive": "lease/keepalive",
	"LeaseTimeToLive": "lease/timetolive", "LeaseLeases": "lease/leases",
	"Lock": "lock/lock", "Unlock": "lock/unlock", "Campaign": "election/campaign", "Resign": "election/resign",
	"Status": "maintenance/status", "MemberList": "cluster/member/list",
}

// By OpenSSL's names.
var curves = map[string]tls.CurveID{
	"X25519": tls.X25519, "prime256v1": tls.CurveP256, "secp384r1": tls.CurveP384, "secp521r1": tls.CurveP521,
}

type protocol int

const (
	byGRPC protocol = iota
	byHTTP1
	byHTTP2
)

func connect(s *side, by protocol) *client {
	secure := &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{curves[s.Curve]}}
	secure.RootCAs.AppendCertsFromPEM(must(os.ReadFile(s.CAFile)))
	if s.CertDir != "" {
		pair := must(tls.LoadX509KeyPair(filepath.Join(s.CertDir, "client.crt"), filepath.Join(s.CertDir, "client.key")))
		secure.Certificates = []tls.Certificate{pair}
	}
	config := etcd.Config{Endpoints: s.URLs, TLS: secure}
	if by != byGRPC {
		g := &gateway{urls: s.URLs, http: &http.Transport{TLSClientConfig: secure.Clone(), MaxIdleConnsPerHost: callersMax}}
		g.http.ForceAttemptHTTP2 = by == byHTTP2
		config.DialOptions = []grpc.DialOption{grpc.WithUnaryInterceptor(g.call), grpc.WithStreamInterceptor(g.open)}
	}
	return must(etcd.New(config))
}

type gateway struct {
	urls []string
	http *http.Transport
	// Requests take the URLs in turn, as those of etcd's client do.
	turn atomic.Int64
}

func (g *gateway) post(ctx context.Context, method string, request any) (io.ReadCloser, error) {
	var body bytes.Buffer
	check((&jsonpb.Marshaler{OrigName: true}).Marshal(&body, request.(proto.Message)))
	url := g.urls[int(g.turn.Add(1))%len(g.urls)] + "/v3/" + gatewayPaths[path.Base(method)]
	response, err := g.http.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodPost, url, &body)))
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s: %s", response.Status, text)
	}
	return response.Body, nil
}

func decode(text []byte, into any) error {
	return (&jsonpb.Unmarshaler{AllowUnknownFields: true}).Unmarshal(bytes.NewReader(text), into.(proto.Message))
}

func (g *gateway) call(ctx context.Context, method string, request, response any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
	body, err := g.post(ctx, method, request)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return decode(text, response)
}

func (g *gateway) open(ctx context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, method string, _ grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return &gatewayStream{gateway: g, ctx: ctx, method: method, results: make(chan result)}, nil
}

// Each message of a stream is a request of its own, so by HTTP/1.1 a watch has its own connection.
type gatewayStream struct {
	grpc.ClientStream
	gateway *gateway
	ctx     context.Context
	method  string
	results chan result
	// How many requests were sent.
	sent int64
}

type result struct {
	Result, Error json.RawMessage
	// The number of its request. It replaces a watch's id, which is 0 on every connection.
	request int64
}

func (s *gatewayStream) CloseSend() error { return nil }

func (s *gatewayStream) SendMsg(request any) error {
	if watch, ok := request.(*pb.WatchRequest); ok && watch.GetCreateRequest() == nil {
		return nil // a watch ends with its stream
	}
	s.sent++
	go s.relay(request, s.sent)
	return nil
}

func (s *gatewayStream) relay(request any, number int64) {
	body, err := s.gateway.post(s.ctx, s.method, request)
	if err != nil {
		s.deliver(result{Error: []byte(err.Error())})
		return
	}
	defer body.Close()
	for lines := json.NewDecoder(body); ; {
		next := result{request: number}
		if lines.Decode(&next) != nil {
			return
		}
		s.deliver(next)
	}
}

func (s *gatewayStream) deliver(next result) {
	select {
	case s.results <- next:
	case <-s.ctx.Done():
	}
}

func (s *gatewayStream) RecvMsg(response any) error {
	select {
	case <-s.ctx.Done():
		return s.ctx.Err()
	case next := <-s.results:
		if next.Error != nil {
			return fmt.Errorf("%s", next.Error)
		}
		err := decode(next.Result, response)
		if watch, ok := response.(*pb.WatchResponse); ok {
			watch.WatchId = next.request
		}
		return err
	}
}
