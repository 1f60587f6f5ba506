// Publishes over HTTP and the WebSocket API. Usage: go run . API_URL CHANNEL TEXT
package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// Params are the parameters of the method publish.
type Params struct {
	Channel string `json:"channel"`
	Data    string `json:"data"`
}

// Response is a JSON-RPC response of the WebSocket API.
type Response struct {
	Error *struct {
		Message string `json:"message"`
	} `json:"error"`
	Result Counts `json:"result"`
}

// Counts is the result of the method publish.
type Counts struct {
	Delivered int `json:"delivered"`
	Failed    int `json:"failed"`
}

func (counts Counts) print(transport string) {
	fmt.Printf("%s: success %d, fail %d\n", transport, counts.Delivered, counts.Failed)
}

// authHeader returns the Authorization header for LUMESH_USER (name:password), if it is set.
func authHeader() http.Header {
	header := http.Header{}
	if user := os.Getenv("LUMESH_USER"); user != "" {
		header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user)))
	}
	return header
}

func overHTTP(ctx context.Context, api string, params Params) (counts Counts, err error) {
	body, err := json.Marshal(params)
	if err != nil {
		return counts, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, api+"/v2/publish", bytes.NewReader(body))
	if err != nil {
		return counts, err
	}
	request.Header = authHeader()
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return counts, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		return counts, fmt.Errorf("publish failed: %s", text)
	}
	err = json.UnmarshalRead(response.Body, &counts)
	return counts, err
}

func overWebSocket(ctx context.Context, api string, params Params) (counts Counts, err error) {
	url := strings.Replace(api, "http", "ws", 1) + "/ws/v2"
	socket, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPHeader: authHeader()})
	if err != nil {
		return counts, err
	}
	defer socket.CloseNow()
	// The WebSocket API is JSON-RPC 2.0. Requests can be concurrent, and each response has the ID of its request.
	call := map[string]any{"jsonrpc": "2.0", "id": 1, "method": "publish", "params": params}
	if err := wsjson.Write(ctx, socket, call); err != nil {
		return counts, err
	}
	var response Response
	err = wsjson.Read(ctx, socket, &response)
	socket.Close(websocket.StatusNormalClosure, "")
	if response.Error != nil {
		return counts, fmt.Errorf("publish failed: %s", response.Error.Message)
	}
	return response.Result, err
}

func fail(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	if len(os.Args) != 4 {
		fail(fmt.Errorf("usage: client API_URL CHANNEL TEXT"))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	api, params := os.Args[1], Params{Channel: os.Args[2], Data: os.Args[3]}
	counts, err := overHTTP(ctx, api, params)
	fail(err)
	counts.print("http")
	counts, err = overWebSocket(ctx, api, params)
	fail(err)
	counts.print("websocket")
}
