/**
 * A service behind a real Envoy sidecar, and mTLS credentials for test clients that have no sidecar.
 */
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { IndexedCARoots, IssuedCert } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from './datacenter.ts'
import { type Envoy, type EnvoyOptions, startEnvoy } from './envoy.ts'
import type { TestBed } from './federation.ts'

const LOOPBACK = '127.0.0.1'

/**
 * Registers an application as a service and starts its Envoy sidecar.
 *
 * @returns the Envoy and the port of its public listener
 */
export async function startService(
  bed: TestBed,
  datacenter: Datacenter,
  {
    name,
    program,
    ...envoy
  }: { readonly name: string; readonly program: Server } & Pick<EnvoyOptions, 'binary' | 'startedByConsul'>,
): Promise<{ readonly sidecar: number; readonly envoy: Envoy }> {
  if (!program.listening) await once(program.listen(0, LOOPBACK), 'listening')
  const [sidecar = 0] = await findFreePorts(1)
  const { port: Port } = program.address() as AddressInfo
  const body = { Name: name, Address: LOOPBACK, Port, Connect: { SidecarService: { Port: sidecar } } }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  const options = { folder: bed.root, datacenter, id: `${name}-sidecar-proxy`, ...envoy }
  return { sidecar, envoy: await startEnvoy(bed.programs, options) }
}

/** Returns TLS client options with the service's leaf certificate. */
export async function identityOf({ client }: Pick<Datacenter, 'client'>, service: string) {
  const leaf = await client.get({ path: `/v1/agent/connect/ca/leaf/${service}`, kind: IssuedCert })
  const { Roots } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const ca = (Roots ?? []).map(({ RootCert }) => RootCert)
  // Skip hostname verification: the certificate identifies the peer by URI, which does not matter here.
  return { ca, cert: leaf.CertPEM, key: leaf.PrivateKeyPEM, checkServerIdentity: () => undefined }
}
