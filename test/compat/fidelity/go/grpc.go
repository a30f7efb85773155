// Runs the test cases and the service of gRPC's interop client and server. Their own main packages would link the
// whole xDS client, which takes minutes to build, and would listen on every interface.
package main

import (
	"context"
	"io"
	"log"
	"net"
	"time"

	orcadata "github.com/cncf/xds/go/xds/data/orca/v3"
	orcaservice "github.com/cncf/xds/go/xds/service/orca/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/orca"
	"google.golang.org/grpc/status"
)

const timeout = 20 * time.Second

func serveInterop(listener net.Listener) error {
	server := grpc.NewServer(orca.CallMetricsServerOption(nil))
	recorder := orca.NewServerMetricsRecorder()
	orcaservice.RegisterOpenRcaServiceServer(server, loadReports{metrics: recorder})
	testpb.RegisterTestServiceServer(server, interop.NewTestServer(interop.NewTestServerOptions{MetricsRecorder: recorder}))
	return server.Serve(listener)
}

// Outside of gRPC's module, its own ORCA service reports only every 30 seconds, which is too late for the test case.
type loadReports struct {
	orcaservice.UnimplementedOpenRcaServiceServer
	metrics orca.ServerMetricsProvider
}

func (l loadReports) StreamCoreMetrics(_ *orcaservice.OrcaLoadReportRequest, stream orcaservice.OpenRcaService_StreamCoreMetricsServer) error {
	for ; ; time.Sleep(100 * time.Millisecond) {
		now := l.metrics.ServerMetrics()
		report := &orcadata.OrcaLoadReport{CpuUtilization: now.CPUUtilization, MemUtilization: now.MemUtilization, Utilization: now.Utilization}
		if err := stream.Send(report); err != nil {
			return err
		}
	}
}

func dial(address string, options ...grpc.DialOption) *grpc.ClientConn {
	return must(grpc.NewClient(address, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...))
}

var callCases = map[string]func(context.Context, testpb.TestServiceClient, ...grpc.CallOption){
	"empty_unary":                 interop.DoEmptyUnaryCall,
	"large_unary":                 interop.DoLargeUnaryCall,
	"client_streaming":            interop.DoClientStreaming,
	"server_streaming":            interop.DoServerStreaming,
	"ping_pong":                   interop.DoPingPong,
	"empty_stream":                interop.DoEmptyStream,
	"timeout_on_sleeping_server":  interop.DoTimeoutOnSleepingServer,
	"cancel_after_begin":          interop.DoCancelAfterBegin,
	"cancel_after_first_response": interop.DoCancelAfterFirstResponse,
	"status_code_and_message":     interop.DoStatusCodeAndMessage,
	"special_status_message":      interop.DoSpecialStatusMessage,
	"custom_metadata":             interop.DoCustomMetadata,
}

// A test case that fails ends the process with its reason.
func runInterop(address, name string) observation {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn := dial(address)
	client := testpb.NewTestServiceClient(conn)
	withLoadReports := grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"test_backend_metrics_load_balancer": {}}]}`)
	soak := interop.SoakTestConfig{
		RequestSize: 271828, ResponseSize: 314159, Iterations: 10, NumWorkers: 1, ServerAddr: address,
		PerIterationMaxAcceptableLatency: timeout, OverallTimeout: timeout,
	}
	switch name {
	case "compressed_unary":
		interop.DoLargeUnaryCall(ctx, client, grpc.UseCompressor("gzip"))
	case "unimplemented_method":
		interop.DoUnimplementedMethod(ctx, conn)
	case "unimplemented_service":
		interop.DoUnimplementedService(ctx, testpb.NewUnimplementedServiceClient(conn))
	case "rpc_soak":
		soak.ChannelForTest = func() (*grpc.ClientConn, func()) { return conn, func() {} }
		interop.DoSoakTest(ctx, soak)
	case "channel_soak":
		soak.ChannelForTest = func() (*grpc.ClientConn, func()) {
			own := dial(address)
			return own, func() { own.Close() }
		}
		interop.DoSoakTest(ctx, soak)
	case "orca_per_rpc":
		interop.DoORCAPerRPCTest(ctx, testpb.NewTestServiceClient(dial(address, withLoadReports)))
	case "orca_oob":
		interop.DoORCAOOBTest(ctx, testpb.NewTestServiceClient(dial(address, withLoadReports)))
	default:
		if callCases[name] == nil {
			log.Fatalf("unknown test case %q", name)
		}
		callCases[name](ctx, client)
	}
	return observation{"passed": true}
}

// Reads a bidirectional stream of any server to its end, and acknowledges each message with an empty one.
func readStream(address, method string) observation {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	stream := must(dial(address).NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method))
	for messages := 0; ; messages++ {
		if err := stream.RecvMsg(&testpb.Empty{}); err == io.EOF {
			return observation{"messages": messages, "status": "OK"}
		} else if err != nil {
			return observation{"messages": messages, "status": status.Code(err).String()}
		}
		// The next read returns the status of a stream that has ended.
		_ = stream.SendMsg(&testpb.Empty{})
	}
}
