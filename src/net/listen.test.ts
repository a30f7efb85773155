/**
 * Listening at every address of a machine, whichever families it has.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type ListenOptions, Server } from 'node:net'
import { test } from 'node:test'
import { listeningAddress, listenOn } from './listen.ts'

/** As on a machine whose kernel has no IPv6. */
class WithoutIpv6 extends Server {
  override listen(...args: unknown[]): this {
    const [options] = args as [ListenOptions]
    if (options.host !== '::') return super.listen(options)
    const error = Object.assign(new Error('listen EAFNOSUPPORT'), { code: 'EAFNOSUPPORT' })
    process.nextTick(() => this.emit('error', error))
    return this
  }
}

/** As on a system that does not let sockets share a port. */
class WithoutSharing extends Server {
  override listen(...args: unknown[]): this {
    const [options] = args as [ListenOptions]
    if (options.reusePort !== true) return super.listen(options)
    const error = Object.assign(new Error('listen ENOTSUP'), { code: 'ENOTSUP' })
    process.nextTick(() => this.emit('error', error))
    return this
  }
}

for (const [machine, server] of [
  ['with IPv6', new Server()],
  ['without IPv6', new WithoutIpv6()],
] as const) {
  test(`listenOn() takes "::" for all addresses on a machine ${machine}`, async (context) => {
    context.after(() => server.close())
    await listenOn(server, { host: '::', port: 0, setting: 'port' })
    const client = connect(listeningAddress(server)?.port ?? 0, '127.0.0.1')
    await once(client, 'connect')
    client.destroy()
  })
}

test('listenOn() says "::" where the port is taken, and falls back to nothing', async (context) => {
  const [first, second] = [new Server(), new Server()]
  context.after(() => first.close())
  await listenOn(first, { host: '::', port: 0, setting: 'port' })
  const port = listeningAddress(first)?.port ?? 0
  await assert.rejects(listenOn(second, { host: '::', port, setting: 'port' }), /\[::\]:/)
})

test('listenOn() takes a port alone where the system does not let sockets share it', async (context) => {
  const server = new WithoutSharing()
  context.after(() => server.close())
  await listenOn(server, { host: '127.0.0.1', port: 0, setting: 'port', isShared: true })
  assert.ok(listeningAddress(server))
})
