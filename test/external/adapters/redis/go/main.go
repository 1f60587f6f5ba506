// Checks go-redis against two nodes: subscribes on the first, publishes on the second, and prints "done" on success.
// The test suite does not run it, because go-redis is slow to build. To run it against `npm start`: go run . 6786 6796
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(what string, got, wanted any) {
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		panic(fmt.Sprintf("%s: expected %v, got %v", what, wanted, got))
	}
}

func main() {
	ctx := context.Background()
	one := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1]})
	two := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[2]})
	heard := one.Subscribe(ctx, "go.1")
	must(heard.Receive(ctx))
	if err := heard.PSubscribe(ctx, "go.[12]"); err != nil {
		panic(err)
	}
	must(heard.Receive(ctx))
	expect("receivers", must(two.Publish(ctx, "go.1", "hi").Result()), 2)
	for _, pattern := range []string{"", "go.[12]"} {
		message := must(heard.ReceiveMessage(ctx))
		expect("message", []string{message.Channel, message.Pattern, message.Payload}, []string{"go.1", pattern, "hi"})
	}
	shard := one.SSubscribe(ctx, "go.shard")
	must(shard.Receive(ctx))
	expect("receivers", must(two.SPublish(ctx, "go.shard", "yo").Result()), 1)
	expect("message", must(shard.ReceiveMessage(ctx)).Payload, "yo")
	expect("subscribers", must(two.PubSubNumSub(ctx, "go.1", "none").Result()), map[string]int64{"go.1": 1, "none": 0})
	must(two.Pipelined(ctx, func(pipe redis.Pipeliner) error {
		for i := range 100 {
			pipe.Publish(ctx, "go.2", i)
		}
		return nil
	}))
	for i := range 100 {
		expect("message", must(heard.ReceiveMessage(ctx)).Payload, i)
	}
	if err := two.Set(ctx, "a", "b", 0).Err(); err == nil {
		panic("SET was not refused")
	}
	fmt.Println("done")
}
