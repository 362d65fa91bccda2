package raftsman

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func panicInLibrary(count int) { new(strings.Builder).Grow(count) }

func panicInRuntime(index int) int { return []int{}[index] }

func originOf(work func(), middleware ...Middleware) *errorOrigin {
	tracker, job := &TaskTracker{Middleware: middleware}, &Execution{}
	defer job.begin(context.Background(), tracker.logger(), 0, defaultLimits)()
	result, _ := tracker.execute(job, func(context.Context, *Execution) ([]byte, error) {
		work()
		return nil, errors.New("returned")
	}, defaultLimits)
	return result.Origin
}

func panicAgain(next Handler) Handler {
	return func(ctx context.Context, job *Execution) ([]byte, error) {
		defer func() { panic(recover()) }()
		return next(ctx, job)
	}
}

func TestOriginIsTheInnermostFrameOfTheApplication(t *testing.T) {
	const file = "github.com/raftsman/raftsman/sdk/go/error_origin_test.go"
	inLibrary := errorOrigin{"panic", file, "go.panicInLibrary", 10}
	for got, want := range map[*errorOrigin]errorOrigin{
		originOf(func() { panicInLibrary(-1) }):             inLibrary,
		originOf(func() { panicInLibrary(-1) }, panicAgain): inLibrary,
		originOf(func() { panicInRuntime(1) }):              {"runtime.boundsError", file, "go.panicInRuntime", 12},
	} {
		if got == nil || *got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	if origin := originOf(func() {}); origin != nil {
		t.Errorf("a returned error has the origin %+v", origin)
	}
}

func TestDependenciesAreNotTheApplication(t *testing.T) {
	modules := map[string]bool{"shop": true, "example.com/orm": false, "example.com/orm/local": true}
	for function, want := range map[string]bool{
		"main.run": true, "shop/mail.(*Sender).Send": true, "example.com/orm/local.Find[...]": true, "example.com/unlisted.Run": true,
		"example.com/orm/sql.Open.func1": false, "example.com/orm.Open": false, "net/http.Get": false, "": false,
	} {
		if got := isApplication(packageOf(function), modules); got != want {
			t.Errorf("%q: got %t, want %t", function, got, want)
		}
	}
}
