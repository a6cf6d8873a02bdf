package main

import (
	"bytes"
	"context"
	"encoding/json"
	"math/big"
	"time"
)

type plan string

type user struct {
	Plan plan `json:"plan"`
}

// device has the form of the usual types for UUIDs.
type device [16]byte

func (device) MarshalText() ([]byte, error) {
	return []byte("00000000-0000-0000-0000-000000000007"), nil
}

// nativeContexts returns the context of the scenario about native types, in several forms.
func nativeContexts() []map[string]any {
	const id = 1234567890123456789
	created := time.Date(2024, 6, 1, 2, 0, 0, 0, time.FixedZone("", 2*60*60))
	form := func(key, created, user, groups, amount any) map[string]any {
		return map[string]any{"targetingKey": key, "created": created, "user": user, "groups": groups, "device": device{}, "amount": amount}
	}
	return []map[string]any{
		form(int64(id), created, user{"PRO"}, map[string]struct{}{"staff": {}}, big.NewRat(39, 2)),
		form(uint64(id), &created, &user{"PRO"}, []string{"staff"}, big.NewFloat(19.5)),
		form(big.NewInt(id), created.UnixMilli(), map[string]plan{"plan": "PRO"}, []plan{"staff"}, float32(19.5)),
	}
}

func (a *adapter) allFlags(c *command) (_ fields, err error) {
	if a.ownFlags == nil {
		if a.ownFlags, err = a.client.Config(c.Application, c.target()).Flags(context.Background(), nil); err != nil {
			return nil, err
		}
	}

	var contexts, results []map[string]any
	decoder := json.NewDecoder(bytes.NewReader(c.Contexts))
	decoder.UseNumber()
	if c.Command == "native_flags" {
		contexts = nativeContexts()
	} else if err := decoder.Decode(&contexts); err != nil {
		return nil, err
	}

	for _, attributes := range contexts {
		results = append(results, a.ownFlags.All(context.Background(), attributes))
	}
	return fields{"results": results}, nil
}
