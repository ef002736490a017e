// Asks Porcupine whether the history of a register is linearizable. test_linearizable.py writes the history.
//
// The input is a JSON array of operations. The exit code is 0 for a linearizable history, 1 for one that is not, and 2
// if the input is invalid or the search takes too long.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	initialValue = "first"
	searchTime   = 10 * time.Minute
)

// A read has only Seen, a write has only Written, and a compare-and-swap has both.
type operation struct {
	Seen, Written    string
	BeganNs, EndedNs int64
}

func step(state, input, _ interface{}) (bool, interface{}) {
	op := input.(operation)
	if op.Seen != "" && op.Seen != state {
		return false, state
	}
	if op.Written != "" {
		return true, op.Written
	}
	return true, state
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		fmt.Fprintln(os.Stderr, "invalid history:", err)
		os.Exit(2)
	}

	var history []porcupine.Operation
	for _, op := range operations {
		history = append(history, porcupine.Operation{Input: op, Call: op.BeganNs, Return: op.EndedNs})
	}

	register := porcupine.Model{Init: func() interface{} { return initialValue }, Step: step}
	switch porcupine.CheckOperationsTimeout(register, history, searchTime) {
	case porcupine.Illegal:
		os.Exit(1)
	case porcupine.Unknown:
		fmt.Fprintln(os.Stderr, "the search has not ended after", searchTime)
		os.Exit(2)
	}
}
