/**
 * A pod with several services behind one real Envoy, registered in the catalog as the controller would register it.
 */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo, Server, Socket } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import { IndexedCARoots } from '#codec'
import { findFreePorts } from '#local'
import { POD_HOSTNAME_META_KEY, podConfigOf } from '#mesh'
import type { Datacenter } from './datacenter.ts'
import { identityOf } from './envoy-service.ts'

export const LOOPBACK = '127.0.0.1'
export const POD_NODE = 'k8s-node'
export const POD_HOST = 'pod-0'

/** One service of a pod. */
export interface PodService {
  readonly name: string
  readonly port: number
  readonly ports?: readonly { Name: string; Port: number; Protocol?: string; Default?: boolean }[]
  readonly proxy?: { readonly Config?: object; readonly [field: string]: unknown }
}

const open = new Set<Server | Socket>()

/** Starts an application on a free port, and returns the port. */
export async function application(server: Server, address = LOOPBACK): Promise<number> {
  open.add(server.on('connection', (socket) => open.add(socket.on('error', () => undefined))))
  await once(server.listen(0, address), 'listening')
  return (server.address() as AddressInfo).port
}

/** Starts an HTTP application that responds with `text`. */
export const responder = (text: string, address = LOOPBACK): Promise<number> =>
  application(
    createServer((_, response) => response.end(text)),
    address,
  )

/** Closes all applications and client connections. */
export function closeApplications(): void {
  for (const each of open) {
    if ('destroy' in each) each.destroy()
    else each.close()
  }
}

/** Creates a pod without services, and a client that calls it as the service `web`. */
export async function newPod(datacenter: Datacenter, id: string) {
  const { client } = datacenter
  const [sidecar = 0] = await findFreePorts(1)
  const identity = await identityOf(datacenter, 'web')
  const { TrustDomain } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  await client.expect('PUT', '/v1/catalog/register', { body: { Node: POD_NODE, Address: LOOPBACK } })
  let registered: readonly string[] = []

  /** Replaces the pod's services in one transaction. The first is the pod's fixed identity. */
  const register = (...services: readonly PodService[]) =>
    registerUnfixed(
      ...services.map((service, index) => {
        const Config = {
          ...service.proxy?.Config,
          ...podConfigOf({ sharesIntentions: true, isFixedIdentity: index === 0 }),
        }
        return { ...service, proxy: { ...service.proxy, Config } }
      }),
    )

  /** Registers a pod without a fixed identity: the first service is the primary, and each has only its own intentions. */
  async function registerUnfixed(...services: readonly PodService[]): Promise<void> {
    const ids = services.map(({ name }, index) => (index === 0 ? id : `${id}-${name}`))
    const sets = services.map(({ name, port, ports, proxy }, index) => ({
      ...{ Kind: 'connect-proxy', ID: ids[index], Service: `${name}-sidecar-proxy`, Address: LOOPBACK, Port: sidecar },
      Meta: { [POD_HOSTNAME_META_KEY]: POD_HOST },
      Proxy: {
        ...{ DestinationServiceName: name, LocalServicePort: port, LocalServicePorts: ports, ...proxy },
        Config: { ...proxy?.Config, ...(index === 0 ? { additional_proxy_ids: ids.slice(1) } : {}) },
      },
    }))
    const body = [
      ...sets.map((Service) => ({ Service: { Verb: 'set', Node: POD_NODE, Service } })),
      ...registered
        .filter((ID) => !ids.includes(ID))
        .map((ID) => ({ Service: { Verb: 'delete', Node: POD_NODE, Service: { ID } } })),
    ]
    await client.expect('PUT', '/v1/txn', { body })
    registered = ids
  }

  /** @param name - the SNI up to the service's name; empty for no SNI */
  function dial(name: string): TLSSocket {
    const servername = name && `${name}.default.${datacenter.name}.internal.${TrustDomain}`
    const socket = connect({ host: LOOPBACK, port: sidecar, servername, ...identity })
    open.add(socket.on('error', () => undefined))
    return socket
  }

  /** Sends one request over a new connection. @returns the status and body, or `closed` */
  const get = (name: string, path = '/'): Promise<string> =>
    new Promise((resolve) => {
      const sent = request({ createConnection: () => dial(name), path }, async (response) =>
        resolve(`${response.statusCode} ${Buffer.concat(await response.toArray())}`),
      )
      sent.on('error', () => resolve('closed')).end()
    })

  return { id, sidecar, register, registerUnfixed, dial, get }
}
