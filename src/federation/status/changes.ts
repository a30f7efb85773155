/**
 * Describes the changes between two snapshots of the federation status. No I/O.
 *
 * Each datacenter reports only its own side: its outgoing links, its gateways and its certificates. Together the
 * reports cover the whole federation.
 */
import type { CertificateStatus, DatacenterStatus, FederationChange, FederationView } from './status.ts'

type ChangeCode =
  | 'LINK_MADE'
  | 'LINK_BROKEN'
  | 'LINK_HEALED'
  | 'DATACENTER_LEFT'
  | 'GATEWAY_CAME'
  | 'GATEWAY_GONE'
  | 'CERTIFICATE_RENEWED'
  | 'ROOT_ROTATED'

/** Maximum number of names listed in the description of one change. */
const MAX_NAMES = 3

/**
 * Lists the changes between two views, oldest first.
 *
 * @param before - undefined for the first view, in which case only established links are reported
 * @param wallMs - the time of the later view
 */
export function federationChangesBetween(
  before: FederationView | undefined,
  after: FederationView,
  wallMs: number,
): readonly FederationChange[] {
  const now = new Date(wallMs).toISOString()
  const change = (Code: ChangeCode, Message: string, At = now): FederationChange => ({ At: At || now, Code, Message })
  return [
    ...after.Datacenters.flatMap((datacenter) =>
      linkChanges(
        before?.Datacenters.find(({ Name }) => Name === datacenter.Name),
        datacenter,
        change,
      ),
    ),
    ...(before === undefined
      ? []
      : [
          ...leftDatacenters(before, after, change),
          ...gatewayChanges(before, after, change),
          ...certificateChanges(before, after, change),
        ]),
  ].sort((one, other) => (one.At < other.At ? -1 : 1))
}

type Make = (code: ChangeCode, message: string, at?: string) => FederationChange

/**
 * Lists the links to other datacenters that broke or recovered. A datacenter that has never responded is skipped,
 * because it is either still joining or already reported as a problem.
 */
function linkChanges(before: DatacenterStatus | undefined, after: DatacenterStatus, change: Make): FederationChange[] {
  const { Name, Local, Primary, RPC } = after
  if (Local || RPC.LastSuccessSeconds === null || RPC.Since === before?.RPC.Since) return []
  const name = `${Primary ? 'primary' : 'datacenter'} "${Name}"`
  if (!RPC.OK) return [change('LINK_BROKEN', `The ${name} is no longer reachable: ${RPC.LastError}`, RPC.Since)]
  if (typeof before?.RPC.LastSuccessSeconds !== 'number') {
    return [change('LINK_MADE', `The ${name} is reachable`, RPC.Since)]
  }
  return [change('LINK_HEALED', `The ${name} is reachable again`, RPC.Since)]
}

function leftDatacenters(before: FederationView, after: FederationView, change: Make): FederationChange[] {
  const names = new Set(after.Datacenters.map(({ Name }) => Name))
  const gone = before.Datacenters.filter(({ Name }) => !names.has(Name))
  return gone.map(({ Name }) => change('DATACENTER_LEFT', `The datacenter "${Name}" has left`))
}

function gatewayChanges(before: FederationView, after: FederationView, change: Make): FederationChange[] {
  const addresses = ({ Datacenters }: FederationView) =>
    Datacenters.flatMap(({ Local, Gateways }) => (Local ? Gateways.map(({ Address }) => Address) : []))
  const [old, current] = [addresses(before), addresses(after)]
  return [
    ...old
      .filter((address) => !current.includes(address))
      .map((address) => change('GATEWAY_GONE', `Mesh gateway ${address} was removed`)),
    ...current
      .filter((address) => !old.includes(address))
      .map((address) => change('GATEWAY_CAME', `Mesh gateway ${address} was added`)),
  ]
}

function certificateChanges(before: FederationView, after: FederationView, change: Make): FederationChange[] {
  const active = ({ Certificates }: FederationView, kind: string) =>
    Certificates.filter(({ Kind, Active }) => Active && Kind === kind)
  const kinds = [...new Set(after.Certificates.map(({ Kind }) => Kind))]
  return kinds.flatMap((kind) => {
    const nameOf = ({ Name }: CertificateStatus) => (kind === 'root' ? '' : Name)
    const keyOf = (certificate: CertificateStatus) => `${certificate.NotAfter} ${nameOf(certificate)}`
    const onlyIn = (view: FederationView, other: FederationView) => {
      const known = new Set(active(other, kind).map(keyOf))
      return active(view, kind).filter((each) => !known.has(keyOf(each)))
    }
    // Several leaves can have one name, so a renewal needs one that has gone and one that is new.
    const replaced = new Set(onlyIn(before, after).map(nameOf))
    const renewed = onlyIn(after, before).filter((each) => replaced.has(nameOf(each)))
    if (renewed.length === 0) return []
    // All datacenters share the primary's CA roots, so only the primary reports a CA rotation.
    if (kind === 'root') {
      return after.Datacenter === after.PrimaryDatacenter
        ? [change('ROOT_ROTATED', 'The mesh root certificate was rotated')]
        : []
    }
    return [
      change('CERTIFICATE_RENEWED', `Certificate renewed: ${kind}${kind === 'leaf' ? ` of ${namesOf(renewed)}` : ''}`),
    ]
  })
}

function namesOf(certificates: readonly CertificateStatus[]): string {
  const names = certificates.slice(0, MAX_NAMES).map(({ Name }) => /\/svc\/(.+)$/.exec(Name)?.[1] ?? Name)
  const more = certificates.length - names.length
  return `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
