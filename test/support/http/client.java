// What a program in Java does with a node, by the standard client as it comes. Arguments: a token, then
// the addresses to do it at. Ends with an exception where something is not as it should be.

import java.io.ByteArrayInputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;

class Client {
  static final byte[] LARGE = new byte[1024 * 1024];
  final HttpClient client = HttpClient.newHttpClient();
  final String base;
  final String token;

  Client(String base, String token) {
    this.base = base;
    this.token = token;
  }

  public static void main(String[] arguments) throws Exception {
    for (int index = 1; index < arguments.length; index++) {
      new Client(arguments[index], arguments[0]).run();
    }
  }

  HttpRequest.Builder request(String method, String path, BodyPublisher body) {
    return HttpRequest.newBuilder(URI.create(base + path))
        .header("Authorization", "Bearer " + token)
        .method(method, body);
  }

  HttpResponse<byte[]> send(int status, HttpRequest.Builder request) throws Exception {
    HttpResponse<byte[]> response = client.send(request.build(), BodyHandlers.ofByteArray());
    if (response.statusCode() == status) return response;
    throw new Exception(response + " " + new String(response.body()));
  }

  void run() throws Exception {
    BodyPublisher none = BodyPublishers.noBody();
    HttpResponse<byte[]> put = send(204, request("PUT", "/v1/kv/java", BodyPublishers.ofString("one")));
    String etag = put.headers().firstValue("ETag").get();
    BodyPublisher two = BodyPublishers.ofString("two");
    send(204, request("PUT", "/v1/kv/java", two).header("If-Match", etag));
    send(412, request("PUT", "/v1/kv/java", two).header("If-Match", etag));
    check(send(200, request("GET", "/v1/kv/java", none)), "two".getBytes());
    BodyPublisher streamed = BodyPublishers.ofInputStream(() -> new ByteArrayInputStream(LARGE));
    send(204, request("PUT", "/v1/kv/java", streamed));
    check(send(200, request("GET", "/v1/kv/java", none)), LARGE);
    String ops = "{\"ops\":[{\"op\":\"get\",\"key\":\"absent\"}]}";
    send(200, request("POST", "/v1/batch", BodyPublishers.ofString(ops)).header("Content-Type", "application/json"));
    send(204, request("DELETE", "/v1/kv/java", none));
    send(404, request("GET", "/v1/kv/java", none));
    atOnce(32);
  }

  /** Each connection begins with the offer of HTTP/2. */
  void atOnce(int count) throws Exception {
    List<CompletableFuture<HttpResponse<Void>>> sent = new ArrayList<>();
    for (int index = 0; index < count; index++) {
      HttpRequest.Builder put = request("PUT", "/v1/kv/java-" + index, BodyPublishers.ofString("v"));
      sent.add(client.sendAsync(put.build(), BodyHandlers.discarding()));
    }
    for (CompletableFuture<HttpResponse<Void>> response : sent) {
      if (response.get().statusCode() != 204) throw new Exception(response.get().toString());
    }
  }

  static void check(HttpResponse<byte[]> response, byte[] expected) throws Exception {
    if (!Arrays.equals(response.body(), expected)) throw new Exception(response + " has another value");
  }
}
