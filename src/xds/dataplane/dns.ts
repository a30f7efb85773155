/**
 * DNSService: resolves DNS queries for consul-dataplane on hosts without an agent. Results are filtered by the client's
 * token. If the client sends no token, the results are the same as on the DNS port.
 */
import { GrpcDnsRequest, GrpcDnsResponse } from '#codec'
import { GRPC_STATUS, GrpcError, type GrpcHandler } from '#net'
import { aclTokenFromCall, createUnaryHandler } from './handlers.ts'

/** Answers one DNS message; returns undefined if the message must be dropped. */
export type DnsMessageHandler = (
  message: Buffer,
  transport: 'tcp' | 'udp',
  clientAddress: string,
  token: string,
) => Buffer | Promise<Buffer> | undefined

const TCP = 1

export const dnsQueryHandler = (answer: DnsMessageHandler): GrpcHandler =>
  createUnaryHandler(async (call) => {
    const { Message, Protocol } = GrpcDnsRequest.decode(call.message)
    const transport = Protocol === TCP ? 'tcp' : 'udp'
    const Answer = await answer(Message ?? Buffer.alloc(0), transport, call.remote.address, aclTokenFromCall(call))
    if (!Answer) throw new GrpcError(GRPC_STATUS.invalidArgument, 'the message is not a valid DNS query')
    return GrpcDnsResponse.encode({ Message: Answer })
  })
