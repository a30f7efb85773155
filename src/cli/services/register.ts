/**
 * `hanse services register`: registers services with the agent, from files or from flags.
 */
import { parseHostPort } from '#base'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { readServiceArguments } from './files.ts'

type Definition = Readonly<Record<string, unknown>>

/** Parses the -tagged-address flags. @throws FLAG_VALUE */
function taggedAddresses(flags: Flags): Definition {
  const entries = flags.pairs('tagged-address').map(([tag, value]) => {
    const parsed = parseHostPort(value, 0)
    if (!parsed) throw cliError('FLAG_VALUE', { flag: 'tagged-address', value, wanted: 'tag=address:port' })
    return [tag, { Address: parsed.host, Port: parsed.port }] as const
  })
  return Object.fromEntries(entries)
}

/** Builds a service definition from the flags. @throws FLAG_VALUE; ARGUMENTS if -name is missing */
function fromFlags(flags: Flags): Definition {
  const name = flags.string('name') ?? ''
  if (name === '') {
    throw cliError('ARGUMENTS', { message: 'A service name is required: specify -name=<name> or a FILE' })
  }
  const port = flags.number('port')
  if (port !== undefined && (port < 0 || port > 65535)) {
    throw cliError('FLAG_VALUE', { flag: 'port', value: String(port), wanted: '0 to 65535' })
  }
  const definition: Definition = {
    Kind: flags.string('kind'),
    ID: flags.string('id'),
    Name: name,
    Tags: flags.has('tag') ? flags.list('tag') : undefined,
    Address: flags.string('address'),
    Port: port,
    SocketPath: flags.string('socket'),
    Meta: flags.has('meta') ? Object.fromEntries(flags.pairs('meta')) : undefined,
    TaggedAddresses: flags.has('tagged-address') ? taggedAddresses(flags) : undefined,
  }
  return definition
}

async function register(agent: AgentApi, definition: Definition, print: (line: string) => void): Promise<void> {
  const name = String(definition.Name)
  const query = { 'replace-existing-checks': 'true' }
  await agent.send(`Error registering service "${name}"`, 'PUT', '/v1/agent/service/register', {
    query,
    body: definition,
  })
  print(`Registered service: ${name}`)
}

const SERVICE_DEFINITION_FLAGS = ['name', 'id', 'port', 'address', 'tag', 'meta', 'kind', 'socket', 'tagged-address']

export const command: Command = {
  name: 'services register',
  usage: '[FILE...]',
  help: `Registers services with the agent, either from HCL or JSON files (\`service { … }\` or \`services = [ … ]\`) or from flags.
Other agent settings in the files are ignored. An existing service with the same ID is replaced.`,
  args: [0, Number.POSITIVE_INFINITY],
  flags: {
    ...API_FLAGS,
    name: { kind: 'string', value: 'name', help: 'Name of the service' },
    id: { kind: 'string', value: 'id', help: 'ID of this instance (default: the service name)' },
    port: { kind: 'number', value: 'port', help: 'Port of the service' },
    address: { kind: 'string', value: 'address', help: 'Address of the service (default: the node’s address)' },
    tag: { kind: 'list', value: 'tag', help: 'Service tag; repeatable' },
    meta: { kind: 'list', value: 'key=value', help: 'Service metadata; repeatable' },
    kind: {
      kind: 'string',
      value: 'kind',
      help: 'Service kind, such as connect-proxy or mesh-gateway (default: an ordinary service)',
    },
    socket: { kind: 'string', value: 'path', help: 'Unix socket of the service, instead of an address and port' },
    'tagged-address': {
      kind: 'list',
      value: 'tag=address:port',
      help: 'Tagged address, such as lan or wan; repeatable',
    },
  },
  withContext: 'needs-pod',
  async run(context) {
    const { flags, args, print } = context
    if (args.length > 0 && SERVICE_DEFINITION_FLAGS.some((name) => flags.has(name))) {
      throw cliError('ARGUMENTS', { message: 'Specify either service definition files or service flags, not both' })
    }
    const files = args.length > 0 ? await readServiceArguments(context) : undefined
    const definitions = files?.services ?? [fromFlags(flags)]
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(files?.repeatedKeys ?? [])
      for (const definition of definitions) await register(agent, definition, print)
      return 0
    })
  },
}
