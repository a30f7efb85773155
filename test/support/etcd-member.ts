/**
 * A mock etcd member with scripted responses, for errors and closed streams that a real member does not produce on
 * demand.
 */
import { type handleUnaryCall, Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js'

const asIs = (bytes: Buffer): Buffer => bytes

/** Handles one unary call, with raw message bytes. */
export type Answer = handleUnaryCall<Buffer, Buffer>
export type Converse = (stream: ServerDuplexStream<Buffer, Buffer>) => void

/** Starts the mock on loopback. Methods are named as in etcd's API, such as "KV/Range". */
export async function startMember(
  calls: Readonly<Record<string, Answer>>,
  streams: Readonly<Record<string, Converse>> = {},
): Promise<{ readonly endpoint: string; stop(): void }> {
  const server = new Server()
  const definition = (name: string, isStream: boolean) => ({
    path: `/etcdserverpb.${name}`,
    requestStream: isStream,
    responseStream: isStream,
    requestSerialize: asIs,
    requestDeserialize: asIs,
    responseSerialize: asIs,
    responseDeserialize: asIs,
  })
  const named = (of: object, isStream: boolean) => Object.keys(of).map((name) => [name, definition(name, isStream)])
  server.addService(Object.fromEntries([...named(calls, false), ...named(streams, true)]), { ...calls, ...streams })
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    )
  })
  return { endpoint: `http://127.0.0.1:${port}`, stop: () => server.forceShutdown() }
}
