/**
 * The text that `hanse federation rotate` prints: the plan, the steps and the completion message.
 */
import { escapeLine } from '#base'
import type { BlockingDatacenter, RotationPlan } from '#codec'
import { formatColumns } from '../columns.ts'

const STEP_DESCRIPTIONS: Readonly<Record<string, string>> = {
  'tokens:distribute': 'replace the privileged tokens, including the replication tokens',
  'tokens:activate': 'revoke the exposed tokens in every datacenter',
  'tokens:retire': 'update the tokens in Kubernetes Secrets',
  'replication:distribute': 'issue new replication tokens and member credentials',
  'replication:activate': 'replicate with the new credentials',
  'replication:retire': 'revoke the old credentials',
  'server-ca:distribute': 'make every server trust a new server CA',
  'server-ca:activate': 'issue new server certificates',
  'server-ca:retire': 'stop trusting the old server CA',
  'mesh-root:distribute': 'make every proxy trust a new mesh root',
  'mesh-root:activate': 'issue new intermediates and service certificates',
  'mesh-root:retire': 'withdraw the old mesh root',
  'gossip:distribute': 'install the new gossip keys',
  'gossip:activate': 'encrypt with the new gossip keys',
  'gossip:retire': 'remove the old gossip keys',
  'local-ca:distribute': 'create a new local CA in each datacenter',
  'local-ca:activate': 'issue new local server certificates',
  'local-ca:retire': 'stop trusting the old local CAs',
}

const ACTIONS: Readonly<Record<string, string>> = {
  queue: 'Another rotation is in progress. This rotation starts when that rotation has finished.',
  supersede: 'This rotation replaces the rotation in progress. Any target that is not fully rotated yet starts over.',
}

/** Formats a section, or nothing if it has no rows. */
function section(title: string, rows: readonly (readonly string[])[]): readonly string[] {
  const cells = rows.map((row) => ['', ...row])
  return rows.length === 0 ? [] : [`${title}\n${formatColumns(cells)}`]
}

export function formatRotationPlan(plan: RotationPlan, tokenFile: string): string {
  const steps = (plan.Steps ?? []).map((step) => [step, STEP_DESCRIPTIONS[step] ?? ''])
  const recipients = (plan.Recipients ?? []).map(({ Datacenter, JoinedBy, Gateways, OutboundOnly }) => [
    Datacenter,
    JoinedBy,
    [...(Gateways ?? []), ...(OutboundOnly ? ['through its tunnels (outbound-only)'] : [])].join(', ') ||
      'no mesh gateway is known',
  ])
  const obstacles = (plan.PreventedBy ?? []).map(({ Target, Datacenter, Reason }) => [Target, Datacenter, Reason])
  const action = ACTIONS[plan.Action]
  return [
    ...(action === undefined ? [] : [action]),
    ...section('Steps:', steps),
    ...section('The new keys and credentials go to these datacenters and mesh gateways:', recipients),
    ...section(
      'Revoked:',
      (plan.Revokes ?? []).map((text) => [text]),
    ),
    ...(plan.ReplacesManagementToken ? [`The new management token is written to "${tokenFile}".`] : []),
    ...section('Prevented:', obstacles),
  ].join('\n\n')
}

/** Formats a step as "[2/6] name: description". @param index - zero-based index into `steps` */
export function formatRotationStep(steps: readonly string[], index: number): string {
  const step = steps[index] ?? ''
  const description = STEP_DESCRIPTIONS[step]
  return `[${index + 1}/${steps.length}] ${escapeLine(step)}${description ? `: ${description}` : ''}`
}

export function formatRotationBlocker({ Datacenter, Reason }: BlockingDatacenter): string {
  return escapeLine(`      waiting for ${Datacenter}: ${Reason}`)
}

export function formatRotationCompletion(remaining: readonly string[]): string {
  const rows = remaining.map((text) => [`- ${text}`])
  return ['The rotation is complete.', ...section('What remains to be done:', rows)].join('\n\n')
}
