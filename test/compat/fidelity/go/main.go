// A server or a client on loopback. A client prints its observation as one JSON object.
package main

import (
	"encoding/json"
	"log"
	"net"
	"os"
)

type observation map[string]any

var servers = map[string]func(net.Listener) error{"interop-server": serveInterop, "http-server": serveHTTP}

var clients = map[string]func(address, name string) observation{
	"interop-client": runInterop,
	"grpc-client":    readStream,
	"http1-client":   httpClient(false),
	"h2c-client":     httpClient(true),
}

func main() {
	if len(os.Args) == 3 && servers[os.Args[1]] != nil {
		log.Fatal(servers[os.Args[1]](must(net.Listen("tcp", "127.0.0.1:"+os.Args[2]))))
	}
	if len(os.Args) != 4 || clients[os.Args[1]] == nil {
		log.Fatal("usage: SERVER PORT, or CLIENT PORT CASE")
	}
	os.Stdout.Write(must(json.Marshal(clients[os.Args[1]]("127.0.0.1:"+os.Args[2], os.Args[3]))))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
