/**
 * Shared steps of the benchmarks that send calls through real Envoys on loopback.
 */
import type { Envoy } from '../../test/support/envoy.ts'
import { identityOf } from '../../test/support/envoy-service.ts'
import { eventually } from '../../test/support/eventually.ts'
import { Fleet, type FleetOptions } from '../../test/support/fleet/fleet.ts'

/** The options of a fleet that can invite other datacenters. */
export const FEDERATED = { settings: { connect: { enabled: true, enable_mesh_gateway_wan_federation: true } } }

export async function withFleet<T>(options: FleetOptions, work: (fleet: Fleet) => Promise<T>): Promise<T> {
  const fleet = new Fleet(options)
  try {
    await fleet.start()
    return await work(fleet)
  } finally {
    await fleet.stop()
  }
}

/** Returns a mesh certificate for static Envoys. */
export async function staticIdentity({ datacenter }: Fleet) {
  const { cert, key, ca } = await identityOf(datacenter, 'static')
  return { chain: cert, key, roots: ca.join('\n') }
}

export const untilIssuersAreChecked = ({ admin }: Envoy) =>
  eventually('the sidecar checks issuers', async () =>
    String((await admin.expect('GET', '/config_dump')).body).includes('mesh_caller'),
  )

/** Waits until a port leads to the application. The load generator does not notice a response that is an error. */
export const untilCallSucceeds = (port: number) =>
  eventually('a call succeeds', async () => {
    const response = await fetch(`http://127.0.0.1:${port}`, { signal: AbortSignal.timeout(5_000) })
    const text = await response.text()
    if (text !== 'hello') throw new Error(`${response.status} ${text}`)
  })
