/**
 * `hanse snapshot save`: saves a datacenter's state to a file, which is verified before it gets its final name.
 *
 * The file contains every ACL token and the CA private key, so only its owner may read it.
 */
import { join, parse } from 'node:path'
import { errorMessageOf } from '#base'
import { AGENT_SELF_RESOURCE } from '#client'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { writeVerifiedSnapshot } from './file.ts'

const FILE_NAME_PARTS = ['version', 'dc', 'node', 'status'] as const
const ERROR_PREFIX = 'Error saving snapshot'

export const command: Command = {
  name: 'snapshot save',
  usage: 'FILE',
  help: [
    'Saves a consistent snapshot of all state of a datacenter to a file, for use with `hanse snapshot restore`. The file',
    'contains every ACL token and the CA private key. It is created readable only by its owner; keep it protected.',
  ].join('\n'),
  args: [1, 1],
  flags: {
    ...API_FLAGS,
    'append-filename': {
      kind: 'string',
      value: 'parts',
      help: 'Comma-separated list of details to append to the file name: version, dc, node, status',
    },
  },
  run(context) {
    return withAgentApi(context, async (agent) => {
      const parts = context.flags.string('append-filename')
      const [name = ''] = context.args
      const path = parts === undefined ? name : await fileNameWithAgentInfo(agent, name, parts)
      const { index, body } = await agent.open(ERROR_PREFIX, '/v1/snapshot')
      await writeVerifiedSnapshot(path, body).catch((error: unknown) => {
        if (cliError.is(error, 'FILE_UNWRITABLE')) throw error
        throw cliError('REQUEST_FAILED', { doing: ERROR_PREFIX, reason: errorMessageOf(error), hint: '' }, error)
      })
      context.print(`Saved and verified snapshot to index ${index}`)
      return 0
    })
  },
}

/**
 * Adds the agent details selected by `parts` (such as version, datacenter and node) to a file name: "backup.snap" →
 * "backup-1.21.0-dc1-s1-leader.snap". @throws FLAG_VALUE
 */
async function fileNameWithAgentInfo(agent: AgentApi, name: string, parts: string): Promise<string> {
  const self = await agent.get(ERROR_PREFIX, AGENT_SELF_RESOURCE)
  const known: Readonly<Record<string, string>> = {
    version: self.Config.Version,
    dc: self.Config.Datacenter,
    node: self.Config.NodeName,
    status: self.Stats['consul']?.['leader'] === 'true' ? 'leader' : 'follower',
  }
  const added = parts.split(',').map((part) => {
    const text = known[part.trim()]
    if (text !== undefined) return text
    throw cliError('FLAG_VALUE', { flag: 'append-filename', value: part, wanted: FILE_NAME_PARTS.join(', ') })
  })
  const { dir, name: stem, ext } = parse(name)
  return join(dir, `${[stem, ...added].join('-')}${ext}`)
}
