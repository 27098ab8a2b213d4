// Runs each kind of call (kinds.go) on two systems in short turns, for calls.ts, and prints a line of JSON
// for each. A measurement is a fixed number of operations. Its CPU time counts from a system at rest
// until it is at rest again, so it includes the work that the system defers.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"math"
	"os"
	"regexp"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

var (
	sidesJSON = flag.String("sides", "", "ours and theirs, as JSON")
	rows      = flag.String("rows", "", "a regular expression for calls-TRANSPORT-KIND")
	kindNames = flag.String("kinds", "", "a regular expression for KIND")
	seed      = flag.Int64("seed", 0, "varies keys, sizes and counts; 0: as the kinds state them")
	work      = flag.Float64("work", 1, "multiplies the operations of each kind")
	isListing = flag.Bool("list", false, "print the rows, and run nothing")
)

const (
	// A system is at rest once it uses at most restMargin of a core above idle, for restWindow.
	restWindow  = 250 * time.Millisecond
	restMargin  = 0.1
	restWaitMax = 10 * time.Second
	// The period of our dashboard's scrapes, which are the largest work at idle.
	idleWindow = 10 * time.Second
	// A shared machine's speed can halve within seconds, so both systems must work in the same ones.
	turnsMax = 8
	// The operations of each caller in a turn, unless it is alone.
	turnOperationsMin = 4
)

// A system under measurement. calls.ts gives the exported fields.
type side struct {
	URLs            []string
	CAFile, CertDir string
	Pids            []int
	// The key exchange that the client offers.
	Curve string
	// How long after a write the system may begin to flush it.
	FlushMs int

	// The last two call the gateway, by HTTP/1.1 and by HTTP/2.
	grpc, gateway, multiplexed *client
	// The share of a core that all its processes use at rest.
	idleShare float64
	// When its last write ended.
	writtenAt time.Time
	// The keys that the reading kinds share.
	shared *dataset
}

// What a side has used between two moments.
type usage struct {
	// Of each process, in the order of Pids.
	CPUSeconds []float64 `json:"cpuSeconds"`
	// The time over which CPUSeconds was counted.
	WindowSeconds float64 `json:"windowSeconds"`
	// The time of its own turns.
	Seconds    float64 `json:"seconds"`
	Operations int     `json:"operations"`
	Trouble    string  `json:"trouble,omitempty"`
}

// Reads each process's CPU clock, which has nanoseconds where /proc has hundredths of a second.
func (s *side) cpuSeconds() []float64 {
	seconds := make([]float64, len(s.Pids))
	for at, pid := range s.Pids {
		var now syscall.Timespec
		clock := ^pid<<3 | 2 // what clock_getcpuclockid(3) returns on Linux
		_, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&now)), 0)
		if errno != 0 {
			log.Fatalf("process %d has ended", pid)
		}
		seconds[at] = float64(now.Nano()) / 1e9
	}
	return seconds
}

func (s *side) usageOf(action func()) usage {
	before, start := s.cpuSeconds(), time.Now()
	action()
	used := s.cpuSeconds()
	for at := range used {
		used[at] -= before[at]
	}
	return usage{CPUSeconds: used, WindowSeconds: time.Since(start).Seconds()}
}

func (s *side) usageFor(window time.Duration) usage {
	return s.usageOf(func() { time.Sleep(window) })
}

func (u usage) coreShare() (share float64) {
	for _, seconds := range u.CPUSeconds {
		share += seconds / u.WindowSeconds
	}
	return share
}

// Waits for the flush of the last write, and then until the system is at rest.
func (s *side) settle() {
	time.Sleep(time.Until(s.writtenAt.Add(time.Duration(s.FlushMs) * time.Millisecond)))
	s.rest()
}

func (s *side) rest() {
	for start := time.Now(); time.Since(start) < restWaitMax; {
		if s.usageFor(restWindow).coreShare() <= s.idleShare+restMargin {
			return
		}
	}
}

func measureIdle(sides []*side) {
	idle := make([]usage, len(sides))
	each(len(sides), len(sides), func(at int) {
		sides[at].settle()
		idle[at] = sides[at].usageFor(time.Duration(float64(idleWindow) * math.Min(1, 2**work)))
		sides[at].idleShare = idle[at].coreShare()
	})
	report(map[string]any{"idle": idle})
}

// Measures a kind by each transport. Both sides prepare at once, to save time.
func measureKind(sides []*side, k kind, transports []string) {
	rounds := make([][]*round, len(sides))
	each(len(sides), len(sides), func(at int) {
		for _, transport := range transports {
			r := newRound(sides[at], k, transport)
			r.used.Trouble = troubleOf(r.prepare)
			rounds[at] = append(rounds[at], r)
		}
	})
	each(len(sides), len(sides), func(at int) { sides[at].settle() })
	for at := range transports {
		measureInTurns([]*round{rounds[0][at], rounds[1][at]})
	}
	if k.traits&writes != 0 {
		each(len(sides), len(sides), func(at int) { sides[at].measureFlush(rounds[at]) })
	}
	each(len(sides), len(sides), func(at int) {
		for _, r := range rounds[at] {
			r.used.Trouble += troubleOf(r.cleanUp)
		}
	})
	for at, transport := range transports {
		report(map[string]any{
			"row": rowName(k, transport), "work": k.work, "callers": k.callers,
			"isAim": k.traits&countsLargeRange != 0, "isResume": k.traits&resumes != 0,
			"sides": []usage{rounds[0][at].used, rounds[1][at].used},
		})
	}
}

// Measures the same round of each side. Its CPU also counts in the other's turns, for deferred work.
func measureInTurns(rounds []*round) {
	ended := make(chan bool)
	var begun, counted sync.WaitGroup
	for _, r := range rounds {
		r := r
		begun.Add(1)
		counted.Add(1)
		go func() {
			defer counted.Done()
			used := r.side.usageOf(func() {
				begun.Done()
				<-ended
				r.side.rest()
			})
			r.used.CPUSeconds, r.used.WindowSeconds, r.used.Operations = used.CPUSeconds, used.WindowSeconds, r.count
		}()
	}
	begun.Wait()
	turns := rounds[0].turns()
	for turn := 0; turn < turns; turn++ {
		for _, r := range rounds {
			r.takeTurn(turn*r.count/turns, (turn+1)*r.count/turns)
		}
	}
	close(ended)
	counted.Wait()
}

func (r *round) turns() int {
	turns := r.count
	if callers := r.kind.callers; callers > 1 {
		turns /= turnOperationsMin * callers
	}
	return int(math.Max(1, math.Min(turnsMax, float64(turns))))
}

func (r *round) takeTurn(first, end int) {
	if r.used.Trouble != "" {
		return
	}
	start := time.Now()
	r.used.Trouble = troubleOf(func() { r.run(r.warmUps+first, end-first) })
	r.used.Seconds += time.Since(start).Seconds()
}

// The rounds share the wait for the flush, and its CPU time in proportion to their operations.
func (s *side) measureFlush(rounds []*round) {
	tail, operations := s.usageOf(s.settle), 0
	for _, r := range rounds {
		operations += r.count
	}
	for _, r := range rounds {
		share := float64(r.count) / float64(operations)
		r.used.WindowSeconds += share * tail.WindowSeconds
		for at, seconds := range tail.CPUSeconds {
			r.used.CPUSeconds[at] += share * seconds
		}
	}
}

func report(line any) {
	check(json.NewEncoder(os.Stdout).Encode(line))
}

func rowName(k kind, transport string) string {
	return "calls-" + transport + "-" + k.name
}

func chosenTransports(k kind) (chosen []string) {
	for _, transport := range []string{"grpc", "gateway"} {
		isNamed := must(regexp.MatchString(*rows, rowName(k, transport))) && must(regexp.MatchString(*kindNames, k.name))
		if isNamed && (transport == "grpc" || k.traits&grpcOnly == 0) {
			chosen = append(chosen, transport)
		}
	}
	return chosen
}

func main() {
	flag.Parse()
	if *isListing {
		for _, k := range kinds {
			for _, transport := range chosenTransports(k) {
				report(map[string]any{"row": rowName(k, transport), "work": k.work})
			}
		}
		return
	}
	needsHistory := false
	for _, k := range kinds {
		needsHistory = needsHistory || k.traits&readsHistory != 0 && chosenTransports(k) != nil
	}
	var sides []*side
	check(json.Unmarshal([]byte(*sidesJSON), &sides))
	each(len(sides), len(sides), func(at int) {
		s := sides[at]
		s.grpc, s.gateway, s.multiplexed = connect(s, byGRPC), connect(s, byHTTP1), connect(s, byHTTP2)
		s.idleShare = restMargin // a guess, until it is measured
		s.shared = writeDataset(s, needsHistory)
	})
	measureIdle(sides)
	for _, k := range kinds {
		if transports := chosenTransports(k); transports != nil {
			measureKind(sides, k, transports)
		}
	}
	measureIdle(sides)
}
