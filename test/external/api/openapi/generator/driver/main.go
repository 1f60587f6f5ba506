// Calls the generated Go client. calls.ts describes the input and output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"reflect"

	"shop/lumesh"
)

type call struct {
	API, Operation string
	Args           []struct {
		Name  string
		Value json.RawMessage
	}
}

func run(client *lumesh.APIClient, c call) map[string]any {
	service := reflect.ValueOf(client).Elem().FieldByName(c.API + "API")
	request := service.MethodByName(c.Operation).Call([]reflect.Value{reflect.ValueOf(context.Background())})[0]
	for _, argument := range c.Args {
		if argument.Value == nil {
			continue
		}
		setter := request.MethodByName(argument.Name)
		if !setter.IsValid() {
			setter = request.MethodByName("Body")
		}
		value := reflect.New(setter.Type().In(0))
		if err := json.Unmarshal(argument.Value, value.Interface()); err != nil {
			return map[string]any{"error": err.Error()}
		}
		request = setter.Call([]reflect.Value{value.Elem()})[0]
	}
	results := request.MethodByName("Execute").Call(nil)
	if !results[2].IsNil() {
		return map[string]any{"error": fmt.Sprint(results[2])}
	}
	return map[string]any{"result": results[0].Interface()}
}

func main() {
	config := lumesh.NewConfiguration()
	config.Servers[0].URL = os.Args[1]
	config.AddDefaultHeader("Authorization", "Bearer "+os.Args[2])
	client := lumesh.NewAPIClient(config)
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c call
		if err := input.Decode(&c); err != nil {
			panic(err)
		}
		if err := json.NewEncoder(os.Stdout).Encode(run(client, c)); err != nil {
			panic(err)
		}
	}
}
