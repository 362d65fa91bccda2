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
		_, _, err := encodePayload(value)
		if _, isLogged := opaqueTypes.Load(reflect.TypeOf(value)); err != nil || isLogged != want {
			t.Errorf("%T: logged is %v, and the error is %v", value, isLogged, err)
		}
	}
}

func TestAnIgnoredMarshalerCausesAWarning(t *testing.T) {
	_, _, err := encodePayload(map[string]big.Int{"n": *big.NewInt(7)})
	if _, isLogged := opaqueTypes.Load(reflect.TypeOf(big.Int{})); err != nil || !isLogged {
		t.Errorf("logged is %v, and the error is %v", isLogged, err)
	}
}
