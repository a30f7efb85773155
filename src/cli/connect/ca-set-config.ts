/**
 * `hanse connect ca set-config`: updates the mesh CA configuration. Changing the key type rotates the root.
 */
import { CAConfiguration, findRepeatedKeys, IndexedCARoots } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { readHclOrJsonFile } from '../entry-text.ts'
import { cliError } from '../errors.ts'

const ROOT_UNCHANGED =
  'The root certificate and its key are unchanged. To replace them, run: hanse federation rotate mesh-root'

/**
 * Returns the IDs of the CA roots as one string, for detecting that a root was added or activated. Returns undefined if
 * the roots cannot be read.
 */
async function rootIdsOf(agent: AgentApi): Promise<string | undefined> {
  const route = { path: '/v1/connect/ca/roots', kind: IndexedCARoots }
  const roots = await agent.get('Error reading the roots', route, { consistent: true }).catch(() => undefined)
  return roots && [roots.ActiveRootID, ...(roots.Roots ?? []).map(({ ID }) => ID)].join()
}

export const command: Command = {
  name: 'connect ca set-config',
  help: `Sets the CA configuration (Provider and Config) from an HCL or JSON file. Changing the provider or the key type rotates the
root. The old root cross-signs the new root, so that connections keep working while certificates are renewed.`,
  flags: {
    ...API_FLAGS,
    'config-file': {
      kind: 'string',
      value: 'file',
      help: 'File containing the CA configuration; - reads standard input',
    },
    'force-without-cross-signing': {
      kind: 'bool',
      help: 'Rotate even if the old root cannot cross-sign the new root; connections fail until all certificates are renewed',
    },
  },
  async run(context) {
    const file = context.flags.string('config-file')
    if (file === undefined) throw cliError('ARGUMENTS', { message: 'The -config-file flag is required' })
    const configuration = await readHclOrJsonFile(file, 'Error reading config file', context)
    const forced = context.flags.bool('force-without-cross-signing') ? { ForceWithoutCrossSigning: true } : {}
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(findRepeatedKeys(configuration, CAConfiguration))
      const body = { ...configuration, ...forced }
      const before = await rootIdsOf(agent)
      await agent.send('Error setting CA configuration', 'PUT', '/v1/connect/ca/configuration', { body })
      context.print('Configuration updated!')
      const after = await rootIdsOf(agent)
      if (before !== undefined && before === after) context.warn(ROOT_UNCHANGED)
      return 0
    })
  },
}
