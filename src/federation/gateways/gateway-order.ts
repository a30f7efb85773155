/**
 * Orders a datacenter's mesh gateways by the result of the last dial through each.
 *
 * Most gateway addresses are unverified, whether their source is a push from the primary, replication or an old
 * configuration. So working gateways come first and failed gateways last. In between come the untried gateways,
 * alternating between the address sources. One dial tries only a few gateways, but every address is tried eventually.
 */
import { formatHostPort } from '#base'

/** The result of the last dial to a datacenter through one gateway. */
export interface GatewayDialResult {
  readonly answered: boolean
  /** When the dial finished, on the monotonic clock. */
  readonly atMs: number
}

interface Candidate {
  readonly host: string
  readonly port: number
  /** Where the address came from. */
  readonly source: string
}

/**
 * Interleaves gateways by address source: the first gateway from each source, then the second from each source, and so
 * on.
 */
function interleaveBySource<G extends Candidate>(gateways: readonly G[]): readonly G[] {
  const turns = new Map<string, number>()
  const placed = gateways.map((gateway) => {
    const turn = turns.get(gateway.source) ?? 0
    turns.set(gateway.source, turn + 1)
    return { gateway, turn }
  })
  return placed.sort((a, b) => a.turn - b.turn).map(({ gateway }) => gateway)
}

/** Sorts gateways: working ones first, then untried ones, then failed ones with the oldest failure first. */
export function sortByLastDialResult<G extends Candidate>(
  gateways: readonly G[],
  outcomeOf: (address: string) => GatewayDialResult | undefined,
): readonly G[] {
  const known = gateways.map((gateway) => ({ gateway, outcome: outcomeOf(formatHostPort(gateway.host, gateway.port)) }))
  const refused = known.filter(({ outcome }) => outcome?.answered === false)
  return [
    ...known.filter(({ outcome }) => outcome?.answered === true).map(({ gateway }) => gateway),
    ...interleaveBySource(known.filter(({ outcome }) => outcome === undefined).map(({ gateway }) => gateway)),
    ...refused.sort((a, b) => (a.outcome?.atMs ?? 0) - (b.outcome?.atMs ?? 0)).map(({ gateway }) => gateway),
  ]
}
