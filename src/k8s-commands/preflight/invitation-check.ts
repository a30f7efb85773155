/**
 * The preflight check of the Secret that holds a secondary's invitation.
 */
import type { Clock } from '#base'
import { parseInvitation } from '#federation'
import { type ControllerSettings, decodeSecretValue, isOutboundOnly, type Secret, secretNames } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listReleaseSettings } from '../cluster/releases.ts'

const what = 'invitation'

/** Compares the invitation with the Helm values. @throws the errors of parseInvitation(); TOOL_FAILED, TOOL_MISSING */
export async function checkInvitation(
  settings: ControllerSettings,
  tools: ClusterTools,
  clock: Clock,
): Promise<readonly Finding[]> {
  const { datacenter, domain, acls, primaryDatacenter } = settings
  const { secretName, secretKey } = secretNames(settings).invitation
  const problem = (text: string, hint: string): Finding => ({ level: 'problem', what, text, hint })
  const renew = `run "hanse federation invite -dc ${datacenter}${isOutboundOnly(settings) ? ' -outbound-only' : ''}" in the primary, and store the output in the key "${secretKey}" of Secret "${secretName}"`
  const text = decodeSecretValue(await tools.get<Secret>(['secret', secretName]), secretKey)
  if (text === undefined) {
    return [problem(`key "${secretKey}" of Secret "${secretName}" not found in namespace "${tools.namespace}"`, renew)]
  }
  const invitation = parseInvitation(text, `Secret "${secretName}"`)
  // An invitation is used only once, to join. Afterwards it may expire, and the member may change how it is reached.
  const installed = (await listReleaseSettings(tools, 'here')).find(({ release }) => release === settings.release)
  const hasJoined = Boolean(installed?.invitation.secretName)
  const outboundOnly = isOutboundOnly(settings)
  const compared = [
    ['global.datacenter', datacenter, invitation.datacenter],
    ['global.domain', domain.toLowerCase().replace(/\.$/, ''), invitation.domain.toLowerCase().replace(/\.$/, '')],
    ['global.acls.manageSystemACLs', acls.manage, invitation.acls],
    ['global.gossipEncryption', secretNames(settings).gossipKey.secretName !== '', invitation.encrypted],
    ['global.federation.primaryDatacenter', primaryDatacenter || invitation.primary, invitation.primary],
    ['global.federation.outboundOnly', outboundOnly, hasJoined ? outboundOnly : invitation.outboundOnly === true],
  ] as const
  const problems = compared.flatMap(([value, here, invited]) =>
    here === invited
      ? []
      : [
          problem(
            `${value} is "${here}", but the invitation is for "${invited}"`,
            'change the Helm value to match the invitation, or create a new invitation',
          ),
        ],
  )
  if (problems.length > 0) return problems
  if (invitation.expiresAtMs > clock.wallMs())
    return [{ level: 'ok', what, text: `from primary "${invitation.primary}"` }]
  const expired = `it expired at ${new Date(invitation.expiresAtMs).toISOString()}`
  if (!hasJoined) return [problem(expired, renew)]
  return [{ level: 'ok', what, text: `${expired}, which does not matter once the datacenter has joined` }]
}
