// Publishes over HTTP and the WebSocket API. Usage: go run . API_URL CHANNEL TEXT
package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// Params are the parameters of the WebSocket method mesh.publish.
type Params struct {
	Channel string `json:"c"`
	Data    string `json:"d"`
}

// Envelope wraps every response of the WebSocket API.
type Envelope struct {
	Error *struct {
		Code    int    `json:"c"`
		Message string `json:"m"`
	} `json:"E"`
	Result struct {
		Success int `json:"s"`
		Fail    int `json:"f"`
	} `json:"r"`
}

// Counts is the response of POST /v1/publish.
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
	body, _ := json.Marshal(map[string]string{"channel": params.Channel, "data": params.Data})
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, api+"/v1/publish", bytes.NewReader(body))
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
	err = json.NewDecoder(response.Body).Decode(&counts)
	return counts, err
}

func overWebSocket(ctx context.Context, api string, params Params) (counts Counts, err error) {
	url := strings.Replace(api, "http", "ws", 1) + "/ws/v1"
	socket, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPHeader: authHeader()})
	if err != nil {
		return counts, err
	}
	defer socket.CloseNow()
	// A connection can carry concurrent requests. Each response has the ID ("i") of its request.
	call := map[string]any{"m": "mesh.publish", "p": params, "i": 1}
	if err := wsjson.Write(ctx, socket, call); err != nil {
		return counts, err
	}
	var envelope Envelope
	err = wsjson.Read(ctx, socket, &envelope)
	socket.Close(websocket.StatusNormalClosure, "")
	if envelope.Error != nil {
		return counts, fmt.Errorf("error %d: %s", envelope.Error.Code, envelope.Error.Message)
	}
	return Counts{Delivered: envelope.Result.Success, Failed: envelope.Result.Fail}, err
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
