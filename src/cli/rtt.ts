/**
 * `hanse rtt`: the round-trip time between two nodes, estimated from their network coordinates.
 */
import { SECOND_MS } from '#base'
import { AGENT_SELF_RESOURCE, nonNullList } from '#client'
import { type Coordinate, DatacenterMap, NodeCoordinate } from '#codec'
import { type AgentApi, withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'
import { cliError } from './errors.ts'

const ERROR_PREFIX = 'Error getting coordinates'
const NODES = { path: '/v1/coordinate/nodes', kind: nonNullList(NodeCoordinate) } as const
const DATACENTERS = { path: '/v1/coordinate/datacenters', kind: nonNullList(DatacenterMap) } as const

interface Named {
  readonly name: string
  readonly coordinate: Coordinate
}

function named(name: string, coordinate: Coordinate | null): readonly Named[] {
  return coordinate === null ? [] : [{ name, coordinate }]
}

/**
 * Returns the coordinates of the LAN nodes or, for the WAN, of all servers. WAN names have the form `node.datacenter`.
 */
async function coordinates(agent: AgentApi, wan: boolean): Promise<readonly Named[]> {
  if (!wan) {
    const nodes = await agent.get(ERROR_PREFIX, NODES)
    return nodes.flatMap(({ Node, Coord }) => named(Node, Coord))
  }
  const maps = await agent.get(ERROR_PREFIX, DATACENTERS)
  return maps.flatMap(({ Datacenter, Coordinates }) =>
    (Coordinates ?? []).flatMap(({ Node, Coord }) => named(`${Node}.${Datacenter}`, Coord)),
  )
}

async function ownName(agent: AgentApi, wan: boolean): Promise<string> {
  const { Config } = await agent.get('Error looking up agent info', AGENT_SELF_RESOURCE)
  return wan ? `${Config.NodeName}.${Config.Datacenter}` : Config.NodeName
}

/** Returns a node's network coordinate. @throws ARGUMENTS if the node has none */
function coordinateOf(all: readonly Named[], name: string, wan: boolean): Coordinate {
  const found = all.find((each) => each.name === name)
  if (found) return found.coordinate
  const names = wan ? 'specify servers as node.datacenter' : 'a node gets its coordinate a few seconds after it joins'
  throw cliError('ARGUMENTS', { message: `Could not find a coordinate for node "${name}": ${names}` })
}

/** @throws ARGUMENTS if the name has no datacenter suffix */
function checkWanName(name: string): void {
  if (/^.+\.[^.]+$/.test(name)) return
  throw cliError('ARGUMENTS', { message: `Invalid node "${name}": with -wan, use the form node.datacenter` })
}

export const command: Command = {
  name: 'rtt',
  usage: 'NODE [NODE]',
  help: 'Estimates the round-trip time between two nodes, or between a node and the agent, from their network coordinates.',
  args: [1, 2],
  flags: {
    ...HTTP_CLIENT_FLAGS,
    wan: { kind: 'bool', help: 'Use WAN coordinates; specify servers as node.datacenter' },
  },
  run(context) {
    const { flags, args, print } = context
    const wan = flags.bool('wan')
    if (wan) for (const name of args) checkWanName(name)
    return withAgentApi(context, async (agent) => {
      const [first = '', second = await ownName(agent, wan)] = args
      const all = await coordinates(agent, wan)
      const [a, b] = [coordinateOf(all, first, wan), coordinateOf(all, second, wan)]
      // Imported lazily, because `rtt` is the only command that needs the gossip module.
      const { coordinateDistanceSeconds } = await import('#gossip')
      const seconds = coordinateDistanceSeconds({ ...a, Vec: a.Vec ?? [] }, { ...b, Vec: b.Vec ?? [] })
      const kind = wan ? 'WAN' : 'LAN'
      print(`Estimated ${first} <-> ${second} rtt: ${(seconds * SECOND_MS).toFixed(3)} ms (using ${kind} coordinates)`)
      return 0
    })
  },
}
