/**
 * Finds the targets whose application can write the refusal mark itself, because no proxy of Hanse parses its responses.
 * Callers ignore the mark from those. See docs/decisions/0051-retries.md.
 */
import type { CheckServiceNode, DiscoveryTarget } from '#codec'
import { isL7Protocol } from '../names.ts'
import type { CallableImport } from './peer-targets.ts'
import type { RemoteTargetState } from './remote-targets.ts'
import type { UpstreamChain } from './upstream-chain.ts'
import { readOpaqueString } from './upstreams.ts'

/** What a server knows of a target. Only a target that is dialed directly has instances. */
interface TargetFacts {
  readonly instances: readonly CheckServiceNode[]
  readonly remote?: RemoteTargetState | undefined
  readonly imported?: CallableImport | undefined
}

/** Whether a target of an L7 chain is known to pass on the mark in its application's responses. */
export function forwardsMarks(
  target: Pick<DiscoveryTarget, 'Name' | 'SNI' | 'Peer'>,
  chain: Pick<UpstreamChain, 'Protocol' | 'IsOverTcp'>,
  { instances, remote, imported }: TargetFacts,
): boolean {
  if (!isL7Protocol(chain.Protocol)) return false
  if (target.Peer !== '') return imported?.protocol === 'tcp'
  if (remote?.runsConsul) return true
  const { IsOverTcp = false } = chain
  // A registration's protocol applies only to the main port, and the SNI of any other has the port's name.
  const isMainPort = target.SNI === target.Name
  const forwards = ({ Service }: CheckServiceNode) => {
    const own = isMainPort && Service?.Proxy.Config && readOpaqueString(Service.Proxy.Config, 'protocol')
    return Service?.Connect.Native || (own ? !isL7Protocol(own) : IsOverTcp)
  }
  return instances.length === 0 ? IsOverTcp : instances.some(forwards)
}
