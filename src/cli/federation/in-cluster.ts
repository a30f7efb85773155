/**
 * Gives a `hanse federation` command the flag `-context`, which runs it in a server pod with the management token.
 */
import type { Command, Flags } from '../command.ts'
import { confirm, willPrompt } from '../confirm.ts'
import { cliError } from '../errors.ts'
import { kubectlFromContextFlag, TRAFFIC_SOURCE_FLAGS } from '../traffic/source.ts'

const EXPOSED_DECISIONS = ['delete-tokens', 'delete-auth-methods', 'keep']

/** The pod has no terminal, so the question that the command would ask is asked here. */
const needsConfirmation = (command: Command, flags: Flags): boolean =>
  command.name === 'federation exposed'
    ? EXPOSED_DECISIONS.some((name) => flags.has(name))
    : 'auto-approve' in command.flags && !flags.bool('dry-run')

const relayedFlags = (command: Command, flags: Flags, except: readonly string[] = []): readonly string[] =>
  Object.keys(command.flags)
    .filter((name) => !(name in TRAFFIC_SOURCE_FLAGS) && !except.includes(name))
    .flatMap((name) => flags.list(name).map((value) => `-${name}=${value}`))

/** The flags with which the command only shows what it would change; undefined if it cannot. */
function previewFlags(command: Command, flags: Flags): readonly string[] | undefined {
  if (command.name === 'federation exposed') return relayedFlags(command, flags, EXPOSED_DECISIONS)
  return 'dry-run' in command.flags ? [...relayedFlags(command, flags, ['dry-run']), '-dry-run'] : undefined
}

/** Adds `-context` and the flags that select a release. */
export const withContextFlag = (command: Command): Command => ({
  ...command,
  flags: { ...TRAFFIC_SOURCE_FLAGS, ...command.flags },
  async run(context) {
    const { flags, args, warn } = context
    // A promotion key must stay on this machine, so that command reaches the pod itself.
    if (flags.has('key-file')) return command.run(context)
    const tools = await kubectlFromContextFlag(context)
    if (tools === undefined) return command.run(context)
    if (
      flags.bool('compromised') &&
      ['all', 'replication'].includes(args[0] ?? '') &&
      !flags.has('new-token-file') &&
      !flags.bool('dry-run')
    )
      throw cliError('ARGUMENTS', {
        message: 'With -context, -compromised needs -new-token-file, a path in the pod such as /tmp/new.token',
      })
    const { relayHanseFromServerPod } = await import('#k8s-commands')
    const relay = (relayed: readonly string[], onPod?: (pod: string) => void) => {
      const words = [...command.name.split(' '), ...relayed, '--', ...args]
      return relayHanseFromServerPod(words, flags.string('release'), tools, context, onPod)
    }
    const given = relayedFlags(command, flags)
    if (needsConfirmation(command, flags) && willPrompt(context)) {
      const preview = previewFlags(command, flags)
      if (preview && (await relay(preview)) !== 0) return 1
      const question = `Run "hanse ${[command.name, ...given, ...args].join(' ')}" in ${tools.name}?`
      if (!(await confirm(context, question))) return 1
    }
    return relay(given, (pod) => {
      if (flags.has('new-token-file')) warn(`-new-token-file refers to a file in pod ${pod}.`)
    })
  },
})
