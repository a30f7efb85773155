/**
 * The table of member datacenters, with each datacenter's join method and certificates. Also shows which of the
 * federation's security features ("protections") are in effect.
 */
import { type Health, HealthIcon } from '../parts/health.tsx'
import { RelativeTime } from '../parts/parts.tsx'
import type { LiveQueryState } from '../server/live.ts'
import {
  type FederationMembership,
  isTimeSet,
  type MemberDatacenter,
  type SecurityFeatureStatus,
} from './membership.ts'

const JOINED_BY: Readonly<Record<string, string>> = {
  founder: 'as the first primary',
  invitation: 'by invitation',
  secret: 'with the federation secret',
}

const REPORT_STATES: Readonly<Record<string, readonly [Health, string]>> = {
  current: ['passing', 'up to date'],
  behind: ['warning', 'behind'],
  unsupported: ['warning', 'does not report'],
}

/** Lists the federation's member datacenters. Renders nothing if this datacenter is not federated. */
export function FederationMemberList({
  live: { value, error },
}: {
  readonly live: LiveQueryState<FederationMembership>
}) {
  if (error?.status === 403 || error?.status === 501) {
    return (
      <section aria-labelledby="members-heading">
        <h2 id="members-heading">Members</h2>
        <p class="soft">{error.status === 403 ? 'Viewing the members requires operator:read.' : error.message}</p>
      </section>
    )
  }
  if (value === undefined) return null
  const members = (value.Members ?? []).toSorted((left, right) => Number(isActive(right)) - Number(isActive(left)))
  return (
    <>
      <section aria-labelledby="members-heading">
        <h2 id="members-heading">Members</h2>
        <table class="card aligned">
          <thead>
            <tr>
              <th scope="col">Name</th>
              <th scope="col">Joined</th>
              <th scope="col">Status</th>
              <th scope="col">Server certificate</th>
              <th scope="col">Mesh issuer</th>
            </tr>
          </thead>
          <tbody>
            {members.map((member) => (
              <MemberRow key={member.ID} member={member} />
            ))}
          </tbody>
        </table>
      </section>
      <Protections protections={value.Protections ?? []} />
    </>
  )
}

const isActive = ({ Status }: MemberDatacenter) => Status === 'active'

function MemberRow({ member }: { readonly member: MemberDatacenter }) {
  const { Datacenter, JoinedBy, JoinedAt, HeldSecret, Report } = member
  return (
    <tr>
      <th scope="row">
        <bdi>{Datacenter}</bdi>
      </th>
      <td data-label="Joined">
        {JOINED_BY[JoinedBy] ?? JoinedBy}
        <div class="soft">
          <RelativeTime at={JoinedAt} />
          {JoinedBy === 'invitation' && HeldSecret && ', previously held the federation secret'}
        </div>
      </td>
      <td data-label="Status">
        <Status member={member} />
      </td>
      <td data-label="Server certificate">
        {isActive(member) ? <Expiry at={Report.CertificateNotAfter} /> : 'revoked'}
      </td>
      <td data-label="Mesh issuer">{isActive(member) ? <Issuer member={member} /> : 'revoked'}</td>
    </tr>
  )
}

function Status({ member }: { readonly member: MemberDatacenter }) {
  if (!isActive(member)) {
    return (
      <>
        {member.Status} <RelativeTime at={member.EndedAt} />
      </>
    )
  }
  const [health, words] = REPORT_STATES[member.Report.State] ?? ['unknown', 'unknown']
  return (
    <>
      <HealthIcon health={health} words={words} />
      {member.Report.Reason !== '' && <p class="soft">{member.Report.Reason}</p>}
    </>
  )
}

function Expiry({ at }: { readonly at: string }) {
  if (!isTimeSet(at)) return <span class="soft">unknown</span>
  return (
    <>
      {Date.parse(at) < Date.now() ? 'expired' : 'expires'} <RelativeTime at={at} />
    </>
  )
}

/**
 * Shows the intermediate CA that signs the member's service certificates. If the member has not reported which CA it
 * uses, shows the member's newest intermediate CA.
 */
function Issuer({ member: { Issuers, Report } }: { readonly member: MemberDatacenter }) {
  const issuer = Issuers?.find(({ Subject }) => Subject === Report.SigningSubject) ?? Issuers?.at(-1)
  if (issuer === undefined) return <span class="soft">none recorded</span>
  return (
    <>
      <bdi>{issuer.Subject}</bdi>
      <div class="soft">
        <Expiry at={issuer.NotAfter} />
      </div>
    </>
  )
}

function Protections({ protections }: { readonly protections: readonly SecurityFeatureStatus[] }) {
  if (protections.length === 0) return null
  return (
    <section aria-labelledby="protections-heading">
      <h2 id="protections-heading">Protections</h2>
      <ul class="cards wide">
        {protections.map(({ Name, Description, InEffect, PreventedBy }) => (
          <li class="card" key={Name}>
            <HealthIcon health={InEffect ? 'passing' : 'unknown'} words={InEffect ? 'In effect' : 'Not in effect'} />
            <p>{Description}</p>
            {(PreventedBy ?? []).map(({ Datacenter, Reason }) => (
              <p class="soft" key={`${Datacenter} ${Reason}`}>
                <bdi>{Datacenter}</bdi>: {Reason}
              </p>
            ))}
          </li>
        ))}
      </ul>
    </section>
  )
}
