/**
 * The source of a client agent's leaf certificates: it watches the CA roots, and has the servers sign each request with
 * the token of the caller.
 */
import type { Clock } from '#base'
import { CASignRequest, createCertificateRequest, DCSpecificRequest, type IndexedCARoots } from '#codec'
import { connectCa, type Endpoints } from '#endpoints'
import type { LeafSource } from '../../leaf-cache.ts'
import { nextQueryIndex, type QueryLoops } from './query-loops.ts'

export interface RemoteLeafDependencies {
  readonly endpoints: Pick<Endpoints, 'call'>
  readonly loops: QueryLoops
  readonly defaultToken: () => string
  readonly clock: Clock
  readonly signal: AbortSignal
}

export function remoteLeafSource(Datacenter: string, dependencies: RemoteLeafDependencies): LeafSource {
  const { endpoints, loops, defaultToken, clock } = dependencies
  let known: IndexedCARoots | undefined
  return {
    isRemote: true,
    roots: () => (known?.TrustDomain ? { roots: known.Roots ?? [], isPrompt: false } : undefined),
    trustDomain: () => known?.TrustDomain ?? '',
    watchRoots: (onChange) =>
      loops.start({
        subject: 'the CA roots',
        async run(isFirst, signal) {
          const MinQueryIndex = known && !isFirst ? nextQueryIndex(known) : 0
          const request = DCSpecificRequest.of({ Datacenter, MinQueryIndex, AllowStale: true })
          const reply = await endpoints.call(connectCa.roots, request, { signal })
          signal.throwIfAborted()
          // A server that has no roots yet does not invalidate the leaves.
          known = reply.TrustDomain === '' && known ? { ...known, Index: reply.Index } : reply
          onChange()
        },
      }),
    sign(options, { token }) {
      const CSR = createCertificateRequest(options)
      const request = CASignRequest.of({ Datacenter, CSR, Token: token || defaultToken() })
      return endpoints.call(connectCa.sign, request, { signal: dependencies.signal })
    },
    // A proxy outlives its agent, and ignores a certificate at an index that it has seen. The time is above every index
    // that an earlier Hanse or Consul agent returned.
    index: () => Math.ceil(clock.wallMs()),
  }
}
