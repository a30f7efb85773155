/**
 * Watches the inputs of egress control: the namespaces with the egress label, and the addresses of cluster DNS.
 */
import { getServers } from 'node:dns'
import { EGRESS_LABEL, NAME_SERVERS_NAMESPACE } from '#mesh'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { NAMESPACES, SERVICES } from '../api/resources.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { type EgressInputs, egressModeOf, findEgressLabelProblem } from './policy-plan.ts'

const DNS_SERVICE = 'kube-dns'

interface DnsService extends KubeObject {
  readonly spec?: { readonly clusterIPs?: readonly string[] }
}

export class EgressInformers {
  readonly #settings: InjectionSettings
  readonly #namespaces: Informer<KubeObject>
  readonly #dns: Informer<DnsService>

  constructor(settings: InjectionSettings, dependencies: InformerDependencies, onChange: () => void) {
    this.#settings = settings
    const problemOf = (namespace: KubeObject | undefined) => namespace && findEgressLabelProblem(namespace, settings)
    const onObject = (now: KubeObject | undefined, before: KubeObject | undefined) => {
      const problem = problemOf(now)
      if (now && problem && problem !== problemOf(before))
        dependencies.log.warn("a namespace's egress label is invalid", { namespace: now.metadata.name, problem })
    }
    this.#namespaces = new Informer(
      { resource: NAMESPACES, labelSelector: EGRESS_LABEL, onObject, onChange },
      dependencies,
    )
    this.#dns = new Informer<DnsService>(
      {
        resource: SERVICES,
        namespace: NAME_SERVERS_NAMESPACE,
        fieldSelector: `metadata.name=${DNS_SERVICE}`,
        onChange,
      },
      dependencies,
    )
  }

  get ready(): Promise<unknown> {
    return Promise.all([this.#namespaces.ready, this.#dns.ready])
  }

  /** @param hasPolicies - false if the servers deny access to the policies, which only a label makes an error */
  inputs(hasPolicies: boolean): EgressInputs {
    const namespaces = this.#namespaces.all.filter((each) => egressModeOf(each, this.#settings) !== '')
    if (namespaces.length === 0 && !hasPolicies) return { namespaces, nameServers: [] }
    // The kubelet gives this pod the same name servers as the applications, such as a node-local cache.
    return { namespaces, nameServers: [...getServers(), ...(this.#dns.get(DNS_SERVICE)?.spec?.clusterIPs ?? [])] }
  }
}
