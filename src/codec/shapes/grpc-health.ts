/**
 * Messages of the standard gRPC health checking protocol.
 *
 * Source: the gRPC specification "GRPC Health Checking Protocol" (grpc.health.v1).
 */
import { count, message, text } from '../protobuf/protobuf-message.ts'

export const GrpcHealthRequest = message({ service: text(1) })
export const GrpcHealthReply = message({ status: count(1) })
/** The path of the Check method. */
export const GRPC_HEALTH_CHECK = '/grpc.health.v1.Health/Check'
/** SERVING, the only healthy status. */
export const GRPC_SERVING = 1
