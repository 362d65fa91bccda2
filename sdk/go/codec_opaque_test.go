package raftsman

import (
	"math/big"
	"reflect"
	"testing"
)

func TestOnlyADroppedStructCausesAWarning(t *testing.T) {
	type hidden struct{ id int }
	type empty struct{}
	type optional struct {
		ID    int `json:",omitempty"`
		cache int
	}
	for value, want := range map[any]bool{hidden{id: 7}: true, empty{}: false, optional{cache: 1}: false} {
		_, err := encodeResult(value)
		if _, isLogged := opaqueTypes.Load(reflect.TypeOf(value)); err != nil || isLogged != want {
			t.Errorf("%T: logged is %v, and the error is %v", value, isLogged, err)
		}
	}
}

func TestAPayloadThatWouldLoseItsContentIsRejected(t *testing.T) {
	type hidden struct{ id int }
	type omitted struct {
		ID int `json:"-"`
	}
	seven := *big.NewInt(7)
	for _, value := range []any{hidden{id: 7}, &hidden{id: 7}, map[string]big.Int{"n": seven}, []any{seven}} {
		if data, _, err := encodePayload(value); err == nil {
			t.Errorf("%T was encoded as %s", value, data)
		}
	}
	for _, value := range []any{hidden{}, omitted{7}, []any{&seven, None{}, hidden{id: 7}, []big.Int{seven}}} {
		if _, _, err := encodePayload(value); err != nil {
			t.Errorf("%T: %v", value, err)
		}
	}
}

func TestALongIntegerThatAFloatRoundsIsALoss(t *testing.T) {
	for text, want := range map[string]bool{"9007199254740993": true, "9007199254740992": false, "0.33333333333333333333": false} {
		hasWarned := false
		if _, err := decode[float64]([]byte(text), jsonType, Decoding{}, func(error) { hasWarned = true }); err != nil || hasWarned != want {
			t.Errorf("%s: warned is %v, and the error is %v", text, hasWarned, err)
		}
	}
}
