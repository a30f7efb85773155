/**
 * The services of the story. Each datacenter runs `web` and `job` behind Envoy, and both call the other's `web`.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import type { TestContext } from 'node:test'
import { findFreePorts } from '#local'
import { greetAndEcho, HeldConnection } from '../../support/held-connection.ts'
import { connectEnvoy } from '../../support/tunnel-gateways.ts'
import type { Site } from './site.ts'
import { until } from './until.ts'
import type { World } from './world.ts'

export const SERVICES = {
  flat: { web: 'web', job: 'job' },
  namespaces: { web: 'shop_web', job: 'batch_job' },
} as const

export interface Caller {
  readonly title: string
  /** The port of the sidecar's public listener. */
  readonly sidecar: { readonly host: string; readonly port: number }
  /** Opens a connection to the other datacenter. @returns undefined if the mesh closes it */
  call(): Promise<HeldConnection | undefined>
}

/** Starts a service with its sidecar. */
export async function startCaller(t: TestContext, world: World, site: Site, role: 'web' | 'job'): Promise<Caller> {
  const { host } = site
  const names = SERVICES[world.row.names]
  const Datacenter = world.sites.find((other) => other !== site)?.name
  const application = createServer((socket) => {
    socket.write(`${site.name} `)
    greetAndEcho(socket)
  })
  await once(application.listen(0, host), 'listening')
  t.after(() => void application.close())
  const [Port = 0, LocalBindPort = 0] = await findFreePorts(2)
  const Upstreams = [{ DestinationName: names.web, Datacenter, LocalBindAddress: host, LocalBindPort }]
  const body = {
    ...{ Name: names[role], Address: host, Port: (application.address() as AddressInfo).port },
    Connect: { SidecarService: { Port, Proxy: { LocalServiceAddress: host, Upstreams } } },
  }
  const title = `${body.Name} in ${site.name}`
  await until(`${title} registers`, () => site.agent.client.expect('PUT', '/v1/agent/service/register', { body }))
  await connectEnvoy(world.bed, `sidecar of ${title}`, await site.proxyEnv(body.Name), ['-sidecar-for', body.Name])
  return {
    title,
    sidecar: { host, port: Port },
    async call() {
      const socket = connect({ host, port: LocalBindPort })
      const connection = new HeldConnection(socket, 'tcp')
      // A sidecar that does not listen must not pass for a deny.
      await once(socket, 'connect')
      if (!(await connection.works())) return undefined
      assert.equal(connection.received.split(' ')[0], Datacenter)
      return connection
    },
  }
}

/** Allows `web`, and allows or denies `job`. With namespaces, the intentions name only those. */
export function setIntentions(world: World, job: 'allow' | 'deny'): Promise<void> {
  const names = world.row.names === 'namespaces' ? { web: 'shop_*', job: 'batch_*' } : SERVICES.flat
  const Sources = [
    { Name: names.web, Action: 'allow' },
    { Name: names.job, Action: job },
  ]
  return world.put('/v1/config', { Kind: 'service-intentions', Name: names.web, Sources })
}
