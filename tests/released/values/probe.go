// Decodes values with any release of the Go SDK; compare.py describes the input and output.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

type (
	name          string
	record[T any] struct{ Value T }
)

var probes = map[string][]func(index int, contentType string, data []byte){
	"scalar": {
		probe[any], probe[string], probe[name], probe[int64], probe[*int8], probe[float32], probe[float64], probe[bool],
		probe[json.Number], probe[time.Time],
	},
	"list": {
		probe[any], probe[[]any], probe[[]int64], probe[[]*int64], probe[[]float64], probe[[]string], probe[[]bool], probe[[]time.Time],
		probe[[2]int64], probe[[]record[int64]],
	},
	"object": {
		probe[map[string]any], probe[map[string]int64], probe[map[string]string], probe[record[any]], probe[record[int64]],
		probe[record[string]], probe[record[[]string]], probe[record[time.Time]], probe[record[json.RawMessage]],
	},
}

func main() {
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil)))
	for index, lines := 0, bufio.NewScanner(os.Stdin); lines.Scan(); index++ {
		fields := strings.Split(lines.Text(), "\t")
		for _, run := range probes[fields[0]] {
			run(index, fields[1], []byte(fields[2]))
		}
	}
}

func probe[T any](index int, contentType string, data []byte) {
	report := func(value T) {
		text, _ := json.Marshal(value) // The value was decoded from JSON.
		fmt.Printf("%d\t%v\t%s\n", index, reflect.TypeOf(&value).Elem(), text)
	}
	if contentType == "" {
		if value, err := raftsman.Decode[T](data); err == nil {
			report(value)
		}
		return
	}
	tracker := raftsman.NewTaskTracker(nil, "default")
	raftsman.AddWorker(tracker, raftsman.Define[T, bool]("probe"), func(_ context.Context, _ *raftsman.Execution, value T) (bool, error) {
		report(value)
		return true, nil
	})
	request := raftsman.NewRequest("probe", data)
	request.ContentType = contentType
	if _, err := tracker.Simulate(context.Background(), raftsman.Simulation{Request: request}); err != nil {
		panic(err)
	}
}
