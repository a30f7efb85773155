/**
 * Observes the health checks of a real Envoy's lanes.
 */
import type { Envoy } from './envoy.ts'
import { eventually } from './eventually.ts'

/** The statistics of the listener that answers the checks, for `extraStats`. */
export const CHECK_STATS = 'http.open_connections.*'

/** Reads one of those statistics. */
export async function checkStat({ admin }: Envoy, name: string): Promise<number> {
  const { body } = await admin.expect('GET', '/stats', { query: { filter: `^http.open_connections.${name}$` } })
  return Number(String(body).split(': ')[1])
}

/** Waits until the checks of this many lanes are held. The head of their queue is one more request. */
export const checksAreHeld = (envoy: Envoy, lanes: number): Promise<unknown> =>
  eventually('the checks are held', async () => (await checkStat(envoy, 'downstream_rq_active')) > lanes)
