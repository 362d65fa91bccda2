// The client of the Go SDK and of River. ../../client.py describes its arguments and commands.
package main

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

type payload struct {
	ID   int64         `json:"id"`
	Sent time.Duration `json:"sent"`
	Pad  string        `json:"pad"`
}

func main() {
	// River logs to the standard output.
	out, origin := os.Stdout, time.Now()
	os.Stdout = os.Stderr
	producerCount, concurrency, backlog, padBytes := number(4), number(5), make(chan struct{}, number(6)), number(7)
	random := make([]byte, 6<<20)
	must(rand.NewChaCha8([32]byte{}).Read(random))
	noise := base64.StdEncoding.EncodeToString(random)

	var submitted, started, idSum atomic.Int64
	submit := systems[os.Args[1]](os.Args[2], os.Args[3], concurrency, func(job payload) {
		if job.Sent != 0 {
			fmt.Fprintln(out, (time.Since(origin)-job.Sent).Seconds()*1000)
		}
		if len(job.Pad) != padBytes {
			log.Fatalf("job %d has a damaged payload", job.ID)
		}
		idSum.Add(job.ID)
		started.Add(1)
		<-backlog
	})
	send := func(sent time.Duration) {
		backlog <- struct{}{}
		id := submitted.Add(1) - 1
		offset := int(id) * padBytes % (len(noise) - padBytes)
		submit(payload{id, sent, noise[offset : offset+padBytes]})
	}

	var isLoading atomic.Bool
	var producers sync.WaitGroup
	fmt.Fprintln(out, "ready")
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		switch commands.Text() {
		case "load":
			isLoading.Store(true)
			for range producerCount {
				producers.Go(func() {
					for isLoading.Load() {
						send(0)
					}
				})
			}
		case "count":
			fmt.Fprintln(out, started.Load())
		case "drain":
			isLoading.Store(false)
			producers.Wait()
			for started.Load() < submitted.Load() {
				time.Sleep(10 * time.Millisecond)
			}
			fmt.Fprintln(out, submitted.Load(), started.Load(), idSum.Load())
		case "probe":
			producers.Go(func() { send(time.Since(origin)) })
		case "heap":
			var memory runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&memory)
			fmt.Fprintln(out, memory.HeapAlloc)
		}
	}
}

// number returns a numeric argument.
func number(position int) int { return must(strconv.Atoi(os.Args[position])) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
