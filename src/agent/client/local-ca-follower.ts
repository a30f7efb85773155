/**
 * A client agent's part in `hanse federation rotate local-ca`. Once its servers have retired a CA that it trusts, it
 * saves the successor that this CA signed, and uses that instead. It reports the result in a gossip tag.
 *
 * Until then it verifies the servers through their cross-certificates, so it may miss a rotation or lose its data.
 */
import { MINUTE_MS, RetryLoop, SECOND_MS } from '#base'
import { findLocalCaSuccession, lastLocalCaRotation } from '#ca'
import { DCSpecificRequest, decode, encode, LocalCAReply } from '#codec'
import { isServerMemberEvent, parseServerMember, supports } from '#federation'
import { TRUSTED_CAS_TAG } from '#gossip'
import type { ProcessDependencies } from '../assembly.ts'
import { readLocalCaSuccession, writeLocalCaSuccession } from '../local-ca/files.ts'
import { LOCAL_CA_TAG, localCaTagOf } from '../members/client-members.ts'
import type { ConfigWithTlsIdentities } from '../settings.ts'
import { loadTlsTrust } from '../tls-files.ts'
import type { ClientNetwork } from './client-network.ts'

const CALL_TIMEOUT_MS = 10 * SECOND_MS

interface Dependencies extends ProcessDependencies {
  readonly settings: ConfigWithTlsIdentities
  readonly network: Pick<ClientNetwork, 'gossip' | 'calls'>
  readonly reloadTls: () => Promise<void>
}

/** Runs until the signal aborts. @returns a function to call after a reload */
export function followLocalCa(dependencies: Dependencies, signal: AbortSignal): () => void {
  const { settings, network, reloadTls, logSink } = dependencies
  const { lan } = network.gossip
  const log = logSink.logger('agent.client')
  const trusted = () => settings.server?.caPem ?? ''
  const configured = () => loadTlsTrust(settings.config.tls.internalRpc).caPem
  /** The CAs of this agent and of its servers when it last asked. */
  let known: string | undefined
  let rotation: string | undefined

  const ask = async () => {
    const { datacenter, dataDir } = settings.config
    const body = encode(DCSpecificRequest, DCSpecificRequest.of({ Datacenter: datacenter }))
    const call = { method: 'Hanse.LocalCA', body, repeatable: true, own: true, timeoutMs: CALL_TIMEOUT_MS, signal }
    const reply = decode(LocalCAReply, await network.calls.call(call))
    const server = { certPem: reply.CertPEM, caPem: reply.CAPEM }
    const saved = readLocalCaSuccession(dataDir)
    const succession = findLocalCaSuccession(configured(), saved, server)
    if (JSON.stringify(succession) !== JSON.stringify(saved)) {
      writeLocalCaSuccession(dataDir, succession)
      if (succession) log.info('the servers have rotated their CA, so this agent trusts the new one instead')
    }
    // The configured file may already have the new CA, as a mounted Secret does.
    if (saved || lastLocalCaRotation(server)) await reloadTls()
    rotation = lastLocalCaRotation({ ...server, caPem: trusted() })
  }

  const run = async () => {
    const servers = lan.members().flatMap((each) => (each.status === 'alive' && parseServerMember(each)) || [])
    const cas = servers.map(({ tags }) => tags[TRUSTED_CAS_TAG])
    const now = JSON.stringify([configured(), trusted(), [...new Set(cas)].sort()])
    const canAsk = trusted() !== '' && servers.length > 0 && servers.every((each) => supports(each, 'hanseExtensions'))
    // A server with very many CAs advertises none.
    if (canAsk && (now !== known || cas.includes(undefined))) {
      await ask()
      known = now
    }
    const tags = lan.member(lan.localName)?.tags
    const value = localCaTagOf(settings, rotation)
    if (tags && tags[LOCAL_CA_TAG] !== value) await lan.setTags({ ...tags, [LOCAL_CA_TAG]: value })
    return MINUTE_MS
  }

  const loop = new RetryLoop({ name: 'local_ca', minMs: SECOND_MS, maxMs: 10 * SECOND_MS }, dependencies)
  const unsubscribe = lan.on((event) => isServerMemberEvent(event) && loop.trigger())
  void loop
    .run(signal, run, ({ reason, count }) =>
      // Other components report that the servers are unreachable, or that there is no certificate yet.
      log[count === 10 ? 'warn' : 'debug']('failed to check for a rotated local CA, retrying', { error: reason }),
    )
    .finally(unsubscribe)
  return () => loop.trigger()
}
