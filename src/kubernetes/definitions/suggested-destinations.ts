/**
 * Turns suggested Destinations and gateway links into ServiceDefaults and TerminatingGateway resources. No I/O.
 */
import { foldCase, splitQualifiedName } from '#base'
import { type ConfigEntry, type ServiceDefaults, TerminatingGateway } from '#codec'
import { destinationNamespaceOf, withGatewayLinks } from '#mesh'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from './custom-resources.ts'
import { namespaceOf } from './namespace-rules.ts'
import { isSpecObject, type SpecObject } from './service-references.ts'
import {
  datacenterManagingEntry,
  inSpecCase,
  keptMetadata,
  MIGRATE_ANNOTATION,
  ResourceWriter,
  resourceOf,
  type TargetCluster,
} from './suggested-resources.ts'

const kindOf = (kind: ConfigEntry['Kind']) => CUSTOM_RESOURCE_KINDS.find(({ entryKind }) => entryKind === kind)!
const servicesOf = (spec: unknown): readonly SpecObject[] =>
  isSpecObject(spec) && Array.isArray(spec['services']) ? spec['services'].filter(isSpecObject) : []

/** Returns the resource of a new Destination, in the namespace to which the entry is confined. */
export const destinationResourceFor = (entry: ServiceDefaults): CustomResourceObject =>
  resourceOf(
    { name: splitQualifiedName(entry.Name).name, namespace: destinationNamespaceOf(entry) },
    {
      protocol: entry.Protocol,
      destination: { addresses: entry.Destination?.Addresses, port: entry.Destination?.Port },
    },
    kindOf('service-defaults'),
  )

/**
 * Returns a gateway's resource with all of its links and the new ones, because `kubectl apply` replaces the list.
 *
 * @param objects - the cluster's TerminatingGateway resources, if they could be read
 */
export function gatewayResourceFor(
  gateway: TerminatingGateway,
  links: readonly string[],
  objects: readonly CustomResourceObject[],
  cluster: TargetCluster,
): CustomResourceObject {
  const writer = new ResourceWriter(cluster)
  const linksOf = (entry: TerminatingGateway) =>
    servicesOf(inSpecCase(TerminatingGateway.toJson(entry))).map((link) => ({
      ...link,
      ...writer.reference(String(link['name'])),
    }))
  const added = linksOf(withGatewayLinks({ ...gateway, Services: null }, links))
  const kind = kindOf('terminating-gateway')
  const named = objects.filter(({ metadata }) => foldCase(metadata.name) === foldCase(gateway.Name))
  const object = named.find((each) => namespaceOf(each) === cluster.releaseNamespace) ?? named[0]
  if (object) {
    const own = servicesOf(object.spec)
    // The resource is ahead of its entry until the controller has synced it.
    const missing = added.filter(
      (link) => !own.some((each) => ['name', 'namespace'].every((key) => each[key] === link[key as keyof typeof link])),
    )
    return resourceOf(keptMetadata(object), { ...object.spec, services: [...own, ...missing] }, kind)
  }
  const needsAdoption = gateway.CreateIndex > 0 && datacenterManagingEntry(gateway, cluster.datacenter) === undefined
  const metadata = { name: gateway.Name, namespace: cluster.releaseNamespace }
  return resourceOf(
    { ...metadata, ...(needsAdoption && { annotations: { [MIGRATE_ANNOTATION]: 'true' } }) },
    { services: [...linksOf(gateway), ...added] },
    kind,
  )
}
