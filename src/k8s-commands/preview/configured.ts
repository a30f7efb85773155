/**
 * Reads the custom resources and namespace labels that decide a port's protocol, and whether it accepts plaintext.
 */
import { resolveNaming } from '#base'
import {
  CONSUL_API_GROUP,
  type Condition,
  type ControllerSettings,
  type KubeObject,
  PORT_EXCEPTIONS,
  type PortException,
} from '#kubernetes'
import { ALL_NAMESPACES_ARGS } from '../cluster/mesh-pods.ts'
import type { Member } from './members.ts'
import type { ObjectReader } from './reader.ts'

interface Resource extends KubeObject {
  readonly status?: { readonly conditions?: readonly Condition[] }
}

/** A ServiceDefaults or a ProxyDefaults. */
interface Defaults extends Resource {
  readonly spec?: {
    readonly protocol?: string
    readonly mutualTLSMode?: string
    readonly meshGateway?: { readonly mode?: string }
    readonly config?: { readonly protocol?: string }
  }
}

/** The resources that are in effect. */
export interface Configured {
  readonly exceptions: readonly PortException[]
  readonly proxyDefaults: Defaults['spec']
  readonly serviceDefaults: (member: Member, shortName: string) => Defaults['spec']
  readonly namespaceOf: (name: string) => KubeObject['metadata'] | undefined
}

const isSynced = ({ status }: Resource): boolean =>
  status?.conditions?.some((each) => each.type === 'Synced' && each.status === 'True') === true

/** Reads this cluster's resources. Config entries that were written elsewhere are not included. */
export async function readConfigured(reader: ObjectReader, settings: ControllerSettings): Promise<Configured> {
  const synced = async <T extends Resource>(plural: string, scope?: readonly string[]) =>
    (await reader.list<T>(`${plural}.${CONSUL_API_GROUP}`, scope)).filter(isSynced)
  // With flat names, these resources apply from any namespace.
  const anywhere = resolveNaming(settings.injection).hasQualifiedNames ? undefined : ALL_NAMESPACES_ARGS
  const [exceptions, ofServices, [ofProxies], namespaces] = await Promise.all([
    synced<PortException>(PORT_EXCEPTIONS.plural),
    synced<Defaults>('servicedefaults', anywhere),
    synced<Defaults>('proxydefaults', anywhere ?? ['--namespace', settings.namespace]),
    reader.list<KubeObject>('namespaces', []),
  ])
  const byName = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata]))
  const defaultsByName = Map.groupBy(ofServices, ({ metadata }) => metadata.name)
  return {
    exceptions,
    proxyDefaults: ofProxies?.spec,
    serviceDefaults: ({ namespace, options }, name) =>
      defaultsByName.get(name)?.find(({ metadata }) => metadata.namespace === namespace || !options.hasQualifiedNames)
        ?.spec,
    namespaceOf: (name) => byName.get(name),
  }
}
