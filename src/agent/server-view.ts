/**
 * Gives a server's local services and leaf cache their view of the datacenter: they read the server's own tables, and
 * their calls bypass ACLs.
 */
import { MINUTE_MS } from '#base'
import { type CADriver, readCARootsForClients, trustDomainForClusterId } from '#ca'
import {
  CASignRequest,
  createCertificateRequest,
  DeregisterRequest,
  localCertificateRequest,
  RegisterRequest,
} from '#codec'
import { catalog, connectCa, type Endpoints, withCentralConfig } from '#endpoints'
import type { ReadTx, State } from '#state'
import type { LeafSource } from './leaf-cache.ts'
import type { AliasTargets, DatacenterView, NodeCatalog, SyncSchedule } from './services/datacenter-view.ts'
import { localServiceError } from './services/errors.ts'

const SCHEDULE: SyncSchedule = {
  // The first delay is short, because the datacenter does not know about a service or its health until a sync succeeds.
  retry: { minMs: 250, maxMs: 15_000 },
  maxConcurrentWrites: 32,
  nextFullSyncMs: () => MINUTE_MS,
}
const INTERNAL = { internal: true } as const

export interface ServerViewDependencies {
  readonly state: State
  readonly endpoints: Pick<Endpoints, 'call' | 'bootstrapDefaults'>
}

export function serverDatacenterView(nodeName: string, dependencies: ServerViewDependencies): DatacenterView {
  const { state, endpoints } = dependencies
  return {
    catalog: nodeCatalog(nodeName, dependencies),
    aliases: aliasTargets(state),
    defaults: {
      track: () => {},
      forget: () => {},
      merged(service) {
        const { value, watch } = state.read((tx) => withCentralConfig(tx, service, endpoints.bootstrapDefaults))
        return { service: value, watch }
      },
      untilRequested: async () => {},
      requestMissing: async () => {},
    },
  }
}

function nodeCatalog(node: string, { state, endpoints }: ServerViewDependencies): NodeCatalog {
  const read = <T>(query: (tx: ReadTx) => T): T => state.read(query).value
  return {
    isLive: true,
    schedule: SCHEDULE,
    services: () => read((tx) => tx.services.ofNode(node)),
    service: (id) => read((tx) => tx.services.get(node, id)),
    checks: () => read((tx) => tx.checks.ofNode(node)),
    checksOf: (id) => read((tx) => tx.checks.forInstance(node, id)).filter(({ ServiceID }) => ServiceID === id),
    check: (id) => read((tx) => tx.checks.get(node, id)),
    async prepare() {
      if (!read((tx) => tx.nodes.get(node))) throw localServiceError('NODE_NOT_IN_CATALOG', { node })
      return true
    },
    async register(Service, Checks) {
      const request = RegisterRequest.of({ Node: node, SkipNodeUpdate: true, Service, Checks })
      await endpoints.call(catalog.register, request, INTERNAL)
    },
    async deregister(record) {
      await endpoints.call(catalog.deregister, DeregisterRequest.of({ Node: node, ...record }), INTERNAL)
    },
    noteRemoved: () => {},
    noteAdded: () => {},
    isLasting: () => false,
    onOutdated: (callback) => state.onRestored(callback),
  }
}

function aliasTargets(state: State): AliasTargets {
  return {
    watch({ node, service }, _token, onChange) {
      const query = (tx: ReadTx) => {
        const exists = service === '' ? tx.nodes.get(node) : tx.services.get(node, service)
        return exists ? tx.checks.forInstance(node, service) : 'missing'
      }
      return { checks: () => state.read(query).value, stop: onEveryChange(state, query, onChange) }
    },
    serviceName: (node, id) => state.read((tx) => tx.services.get(node, id)?.Service).value,
  }
}

/** @param ca - signs a proxy's first leaf without a rate limit */
export function serverLeafSource(
  datacenter: string,
  { state, endpoints, ca }: ServerViewDependencies & { readonly ca?: Pick<CADriver, 'sign'> | undefined },
): LeafSource {
  const query = (tx: ReadTx) => {
    if (!tx.caRoots()) return undefined
    return {
      roots: readCARootsForClients(tx),
      isPrompt: Boolean(tx.federationTrust()?.IssuerBinding),
    }
  }
  return {
    isRemote: false,
    roots: () => state.read(query).value,
    trustDomain() {
      const clusterId = state.read((tx) => tx.caRoots()).value?.ClusterID
      return clusterId ? trustDomainForClusterId(clusterId) : ''
    },
    watchRoots: (onChange) => onEveryChange(state, query, onChange),
    // After a restart, no proxy gets its intentions before it has a leaf. The cache's size bounds these signatures.
    sign({ hostNames, ...request }, { isFirstOfProxy }) {
      if (ca && hostNames)
        return ca.sign({ ...localCertificateRequest(request), hostNames }, { isExempt: isFirstOfProxy })
      if (ca && isFirstOfProxy) return ca.sign(localCertificateRequest(request), { isExempt: true })
      const CSR = createCertificateRequest(request)
      return endpoints.call(connectCa.sign, CASignRequest.of({ CSR, Datacenter: datacenter }), INTERNAL)
    },
    index: () => state.index,
  }
}

/** Calls back whenever the result of a query may have changed, until the returned function is called. */
function onEveryChange(state: State, query: (tx: ReadTx) => unknown, onChange: () => void): () => void {
  let cancel = () => {}
  const watch = () => {
    cancel = state.read(query).watch.onFire(() => {
      watch()
      onChange()
    })
  }
  watch()
  return () => cancel()
}
