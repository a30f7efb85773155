/**
 * The steps of `hanse k8s federate` that list the federation's member datacenters and invite a secondary.
 */
import { type ControllerSettings, encodeSecretData, FederationMembersReply } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { execInServerPod } from '../cluster/server-exec.ts'

const INVITATION = /^hanse-invite-\S+$/m

/** An installed release and its cluster. */
export interface InstalledRelease {
  readonly settings: ControllerSettings
  readonly tools: ClusterTools
}

const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`

/** Runs `hanse federation` in one of the Helm release's server pods. @throws unless the output matches `expected` */
async function run(words: readonly string[], expected: RegExp, { settings, tools }: InstalledRelease): Promise<string> {
  const server = { metadata: { name: `${settings.name}-server-0` } }
  const output = await execInServerPod(
    `hanse federation ${words.map(quoted).join(' ')}`,
    { settings, server },
    tools,
    '',
  )
  if (typeof output !== 'string') throw new Error(output.text)
  const [match] = expected.exec(output) ?? []
  if (match === undefined) throw new Error(output.trim())
  return match
}

/** Returns the members of the federation, as a release's servers know them. */
export async function listFederationMembers(release: InstalledRelease): Promise<FederationMembersReply> {
  const json = JSON.parse(await run(['members', '-format=json'], /^\{[\s\S]*\}/, release))
  return FederationMembersReply.fromJson(json, '', { unknownKeys: 'skip' })
}

/** Returns the method by which a datacenter joined the federation, e.g. `invitation`; undefined for a non-member. */
export async function readJoinMethod(datacenter: string, primary: InstalledRelease): Promise<string | undefined> {
  const members = (await listFederationMembers(primary)).Members
  return members.find(({ Datacenter, Status }) => Datacenter === datacenter && Status === 'active')?.JoinedBy
}

const grantFlags = (datacenter: string, prefixes: readonly string[]) => [
  `-dc=${datacenter}`,
  ...prefixes.map((prefix) => `-config-write=${prefix}`),
]

/** Creates an invitation in the primary, which the datacenter can redeem to join the federation. */
export const createInvitationInPrimary = (
  datacenter: string,
  prefixes: readonly string[],
  primary: InstalledRelease,
  isOutboundOnly = false,
): Promise<string> =>
  run(
    ['invite', ...grantFlags(datacenter, prefixes), ...(isOutboundOnly ? ['-outbound-only'] : [])],
    INVITATION,
    primary,
  )

/** Replaces the service name prefixes for which an already joined datacenter may write config entries. @returns the command's report */
export const setConfigWritePrefixes = (
  datacenter: string,
  prefixes: readonly string[],
  primary: InstalledRelease,
): Promise<string> =>
  run(
    ['grant', ...grantFlags(datacenter, prefixes)],
    /^Datacenter .* may .*(?:\nRevoked .*ServiceExports\.)?/m,
    primary,
  )

/** Stores an invitation in a Secret in the secondary's cluster. The invitation is passed to kubectl on stdin. */
export async function storeInvitation(
  invitation: string,
  { secretName: name, secretKey }: { readonly secretName: string; readonly secretKey: string },
  tools: ClusterTools,
): Promise<void> {
  const manifest = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name },
    data: encodeSecretData({ [secretKey]: invitation }),
  }
  const input = JSON.stringify(manifest)
  await tools.kubectl(['apply', '--server-side', '--force-conflicts', '--filename', '-'], { input })
}

/** Whether a cluster has PersistentVolumeClaims for the release's servers. The claims survive `helm uninstall`. */
export async function hasServerVolumeClaims(release: string, tools: ClusterTools): Promise<boolean> {
  const selector = `app=consul,component=server,release=${release}`
  return (await tools.kubectl(['get', 'persistentvolumeclaims', '--selector', selector, '--output', 'name'])) !== ''
}
