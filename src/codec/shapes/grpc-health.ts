/**
 * Messages of the standard gRPC health checking protocol.
 *
 * Source: the gRPC specification "GRPC Health Checking Protocol" (grpc.health.v1).
 */
import { message, textField, uintField } from '../protobuf/protobuf-message.ts'

export const GrpcHealthRequest = message({ service: textField(1) })
export const GrpcHealthReply = message({ status: uintField(1) })
/** The path of the Check method. */
export const GRPC_HEALTH_CHECK_PATH = '/grpc.health.v1.Health/Check'
/** SERVING, the only healthy status. */
export const GRPC_HEALTH_SERVING = 1
