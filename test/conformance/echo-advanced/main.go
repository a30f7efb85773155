// A stand-in for the image echo-advanced, whose source is not part of the conformance module. It has the HTTP server
// and the HTTP client that the MESH-HTTP tests use, and no TLS, TCP or gRPC.
package main

import (
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// The suite's Services send HTTP to this port, even in the pod that has no arguments.
	address        = ":8080"
	requestTimeout = 5 * time.Second
)

func main() {
	if filepath.Base(os.Args[0]) != "client" {
		log.Fatal(http.ListenAndServe(address, http.HandlerFunc(echo)))
	}
	if err := call(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

// echo describes the request, in the fields that the suite parses.
func echo(response http.ResponseWriter, request *http.Request) {
	hostname, _ := os.Hostname()
	fmt.Fprintf(response, "Hostname=%s\nHost=%s\nURL=%s\n", hostname, request.Host, request.RequestURI)
	fmt.Fprintf(response, "Method=%s\nProto=%s\n", request.Method, request.Proto)
	printHeaders(response, "RequestHeader", request.Header)
}

// call implements `client URL [--method=M] [-H name:value]… [--count=N]`. It succeeds whatever the status is, and
// follows no redirect.
func call(args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("usage: client URL [--method=M] [-H name:value]... [--count=N]")
	}
	request, err := http.NewRequest(http.MethodGet, args[0], nil)
	if err != nil {
		return err
	}
	flags := flag.NewFlagSet("client", flag.ExitOnError)
	flags.StringVar(&request.Method, "method", http.MethodGet, "request method")
	count := flags.Int("count", 1, "number of requests")
	flags.Func("H", "request header, as name:value", func(header string) error {
		name, value, _ := strings.Cut(header, ":")
		if strings.EqualFold(name, "Host") {
			request.Host = value
		} else {
			request.Header.Add(name, value)
		}
		return nil
	})
	flags.Parse(args[1:])

	client := http.Client{
		Timeout:       requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	for range *count {
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			return err
		}
		fmt.Printf("StatusCode=%d\n", response.StatusCode)
		printHeaders(os.Stdout, "ResponseHeader", response.Header)
		// An empty line ends a response.
		fmt.Printf("%s\n\n", strings.TrimSpace(string(body)))
	}
	return nil
}

func printHeaders(out io.Writer, field string, headers http.Header) {
	for name, values := range headers {
		for _, value := range values {
			fmt.Fprintf(out, "%s=%s:%s\n", field, name, value)
		}
	}
}
