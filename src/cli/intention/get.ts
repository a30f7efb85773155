/**
 * `hanse intention get`: shows one intention.
 */
import { type Intention, ZERO_TIME } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import {
  findIntention,
  formatIntentionAction,
  qualifyIntentionArguments,
  SOURCE_DATACENTER_FLAG,
  sourceOf,
} from './names.ts'

const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday']
const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec']

/** Formats a time as in RFC 850: "Monday, 23-Nov-26 08:39:20 UTC". */
function rfc850(rfc3339: string): string {
  const at = new Date(rfc3339)
  const two = (value: number) => String(value % 100).padStart(2, '0')
  const time = [at.getUTCHours(), at.getUTCMinutes(), at.getUTCSeconds()].map(two).join(':')
  const date = `${two(at.getUTCDate())}-${MONTHS[at.getUTCMonth()]}-${two(at.getUTCFullYear())}`
  return `${DAYS[at.getUTCDay()]}, ${date} ${time} UTC`
}

function rowsOf(intention: Intention): string[][] {
  const { SourceDatacenter, DestinationName, ID, Description, Meta, CreatedAt } = intention
  return [
    ['Source:', sourceOf(intention)],
    ...(SourceDatacenter === '' ? [] : [['Source Datacenter:', SourceDatacenter]]),
    ['Destination:', DestinationName],
    ['Action:', formatIntentionAction(intention)],
    ...(ID === '' ? [] : [['ID:', ID]]),
    ...(Description === '' ? [] : [['Description:', Description]]),
    ...Object.entries(Meta ?? {})
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, value]) => [`Meta[${key}]:`, value]),
    ...(CreatedAt === ZERO_TIME ? [] : [['Created At:', rfc850(CreatedAt)]]),
  ]
}

export const command: Command = {
  name: 'intention get',
  usage: 'SOURCE DESTINATION',
  help: 'Shows an intention, identified by its source and destination or by its ID.',
  args: [1, 2],
  flags: { ...API_FLAGS, ...SOURCE_DATACENTER_FLAG },
  run(context) {
    return withAgentApi(context, async (agent) => {
      context.print(
        formatColumns(
          rowsOf(await findIntention(agent, 'Error', await qualifyIntentionArguments(agent, 'Error', context))),
        ),
      )
      return 0
    })
  },
}
