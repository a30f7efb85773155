/**
 * `hanse federation rotate`: shows the plan for a rotation, asks the primary to start it, and prints its progress.
 */

import { deriveRotationId, type HttpClient, ROTATION_STATUS_RESOURCE } from '#client'
import { type RotationPlan, type RotationStatus, ZERO_TIME } from '#codec'
import { AgentApi } from '../agent-api.ts'
import { createApiClient, HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { confirm } from '../confirm.ts'
import { cliError } from '../errors.ts'
import { printRotationProgress } from './follow-rotation.ts'
import { ManagementTokenFile } from './management-token-file.ts'
import { formatRotationPlan } from './rotation-text.ts'

const DEFAULT_TOKEN_FILE = 'new-management.token'

export const command: Command = {
  name: 'federation rotate',
  usage: 'gossip|server-ca|mesh-root|local-ca|replication|all',
  help: `Shows the rotation plan, asks for confirmation (in a terminal), and reports progress. The primary runs the rotation, and
waits for datacenters that are unreachable. If the command is interrupted, the rotation continues: run the command again to
see its progress. "all" includes "local-ca", the CA in each datacenter's tls settings, only with -compromised.

With -compromised, the old keys and credentials are revoked as soon as they are no longer in use. The rotation also replaces
every secret that an attacker could have fetched with them. For "replication" and "all", that includes ACL tokens: the
command writes a new management token to a file, and the primary then revokes the token that you used.`,
  args: [1, 1],
  flagsAnywhere: true,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    compromised: {
      kind: 'bool',
      help: 'Treat the old keys and credentials as stolen, and supersede any rotation in progress',
    },
    'new-token-file': {
      kind: 'string',
      value: 'file',
      help: `With -compromised: file to write the new management token to (default: ${DEFAULT_TOKEN_FILE})`,
    },
    'dry-run': { kind: 'bool', help: 'Only show the plan' },
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation in a terminal' },
  },
  async run(context) {
    const { flags } = context
    if (flags.has('new-token-file') && !flags.bool('compromised')) {
      throw cliError('ARGUMENTS', { message: 'The flag -new-token-file requires -compromised' })
    }
    const clients: HttpClient[] = []
    const connect: Connect = (token) => {
      const client = createApiClient(context, token)
      clients.push(client)
      return client
    }
    try {
      return await rotate(context, connect)
    } finally {
      for (const client of clients) client.close()
    }
  },
}

/** Creates a client with the given token. The default is the token from the flags or environment. */
type Connect = (token?: string) => HttpClient

async function rotate(context: CommandContext, connect: Connect): Promise<number> {
  const { flags, print, signal } = context
  const [Target = ''] = context.args
  const Compromised = flags.bool('compromised')
  const file = new ManagementTokenFile(flags.string('new-token-file') ?? DEFAULT_TOKEN_FILE)
  // Only a `-compromised` rotation of `replication` or `all` writes a new management token. Other rotations ignore a
  // token file left by an earlier rotation.
  const usesFile = Compromised && ['replication', 'all'].includes(Target)
  const resumed = usesFile && !flags.bool('dry-run') ? await resume(context, connect, file) : undefined
  if (resumed !== undefined) return resumed

  const client = connect()
  const agent = new AgentApi(client, signal)
  const query = { target: Target, compromised: Compromised }
  const { Plan: plan, ...status } = await agent.get('Error planning the rotation', ROTATION_STATUS_RESOURCE, query)
  if (plan === null) throw cliError('ARGUMENTS', { message: `The target must be one of ${command.usage}` })
  if (plan.Action === 'attach' && !flags.bool('dry-run')) {
    print('This rotation is already in progress.')
    return await printRotationProgress(client, { ...status, Plan: null }, context)
  }
  print(`${formatRotationPlan(plan, file.path)}\n`)
  const refusal = await exitStatusUnlessApproved(plan, file, context)
  if (refusal !== undefined) return refusal

  const secret = plan.ReplacesManagementToken ? file.prepare() : undefined
  const body = { Target, Compromised, RecipientsDigest: plan.RecipientsDigest, ManagementSecretID: secret ?? '' }
  const started = await agent.write('Error starting the rotation', 'PUT', ROTATION_STATUS_RESOURCE, body)
  if (secret === undefined) return await printRotationProgress(client, started, context)
  return await followWithNewToken(connect(secret), started, file, context)
}

/**
 * Decides whether to start the rotation.
 * @returns undefined to start; the exit status if a datacenter blocks the rotation, -dry-run is set, or the operator
 *   declines
 * @throws FILE_EXISTS
 */
async function exitStatusUnlessApproved(
  plan: RotationPlan,
  file: ManagementTokenFile,
  context: CommandContext,
): Promise<number | undefined> {
  if (plan.PreventedBy?.length) {
    context.warn(
      'Nothing was rotated. Upgrade or evict the datacenters that prevent the rotation, or choose another target.',
    )
    return 1
  }
  if (context.flags.bool('dry-run')) return 0
  if (plan.ReplacesManagementToken) file.requireUsable()
  if (await confirm(context, 'Start the rotation?')) return undefined
  context.warn('Nothing was rotated')
  return 1
}

/**
 * Resumes printing the progress of a `-compromised` rotation after the command was interrupted. Authenticates with the
 * new token in `file`, because the rotation revokes the operator's original token.
 *
 * @returns the exit status, or undefined if the file has no token from the primary's latest rotation
 */
async function resume(context: CommandContext, connect: Connect, file: ManagementTokenFile) {
  const secret = file.read()
  if (secret === undefined) return undefined
  const client = connect(secret)
  // Ignore errors. If the token is rejected, the primary never created it, so there is nothing to resume. Any other
  // error recurs in the caller's next request and is reported there.
  const status = await client.get(ROTATION_STATUS_RESOURCE, { signal: context.signal }).catch(() => undefined)
  if (status?.Rotation?.ID !== deriveRotationId(secret)) return undefined
  const { FinishedAt } = status.Rotation
  if (FinishedAt === ZERO_TIME) {
    context.print('This rotation is already in progress.')
    return await followWithNewToken(client, status, file, context)
  }
  // An earlier run already reported this rotation as complete. Fail instead of reporting success again, because the
  // operator may be responding to a new leak and would believe that the keys were just rotated.
  if (!file.isPending) {
    const message = `Nothing was rotated: "${file.path}" already contains the token from the rotation that finished at ${FinishedAt}. To rotate again, specify another file with -new-token-file`
    throw cliError('ARGUMENTS', { message })
  }
  context.print(`The interrupted rotation finished at ${FinishedAt}.`)
  return await followWithNewToken(client, status, file, context)
}

async function followWithNewToken(
  client: HttpClient,
  status: RotationStatus,
  file: ManagementTokenFile,
  context: CommandContext,
): Promise<number> {
  file.accepted()
  context.print(`From now on, use the management token in "${file.path}".`)
  const exit = await printRotationProgress(client, status, context)
  if (exit === 0) file.markFinished()
  return exit
}
