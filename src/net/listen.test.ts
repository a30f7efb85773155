/**
 * Listening on all addresses of a host, with or without IPv6.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type ListenOptions, Server } from 'node:net'
import { test } from 'node:test'
import { listeningAddress, listenOn } from './listen.ts'

/** Simulates a kernel without IPv6. */
class WithoutIpv6 extends Server {
  override listen(...args: unknown[]): this {
    const [options] = args as [ListenOptions]
    if (options.host !== '::') return super.listen(options)
    const error = Object.assign(new Error('listen EAFNOSUPPORT'), { code: 'EAFNOSUPPORT' })
    process.nextTick(() => this.emit('error', error))
    return this
  }
}

/** Simulates a system without SO_REUSEPORT. */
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
  test(`listenOn() treats "::" as all addresses on a host ${machine}`, async (context) => {
    context.after(() => server.close())
    await listenOn(server, { host: '::', port: 0, setting: 'port' })
    const client = connect(listeningAddress(server)?.port ?? 0, '127.0.0.1')
    await once(client, 'connect')
    client.destroy()
  })
}

test('listenOn() reports "::" when the port is in use, without falling back', async (context) => {
  const [first, second] = [new Server(), new Server()]
  context.after(() => first.close())
  await listenOn(first, { host: '::', port: 0, setting: 'port' })
  const port = listeningAddress(first)?.port ?? 0
  await assert.rejects(listenOn(second, { host: '::', port, setting: 'port' }), /\[::\]:/)
})

test('listenOn() binds the port exclusively on a system without SO_REUSEPORT', async (context) => {
  const server = new WithoutSharing()
  context.after(() => server.close())
  await listenOn(server, { host: '127.0.0.1', port: 0, setting: 'port', isShared: true })
  assert.ok(listeningAddress(server))
})
