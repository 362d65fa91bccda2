// The functions in which the cases about error origins fail.

package main

import "errors"

var places = map[string]func(command) error{"parse": parseOrder, "charge": chargeOrder, "ship": shipOrder}

func parseOrder(line command) error {
	if line.Panic {
		panic(line.Error)
	}
	return errors.New(line.Error)
}

func chargeOrder(line command) error {
	if line.Panic {
		panic(line.Error)
	}
	return errors.New(line.Error)
}

func shipOrder(line command) error {
	if line.Panic {
		panic(line.Error)
	}
	return errors.New(line.Error)
}
