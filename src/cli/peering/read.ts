/**
 * `hanse peering read`: shows a peering, in Consul's format.
 */
import { escapeLine } from '#base'
import { PeeringInfo, ZERO_TIME } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { FORMAT_FLAG, metaPairs, PEER_FLAGS, peerName, readPeering, wantsJson } from './peerings.ts'

const goTime = (time: string | null) => (time ?? ZERO_TIME).replace('T', ' ').replace('Z', ' +0000 UTC')
const indented = (heading: string, items: readonly string[]) =>
  items.length === 0 ? [] : [heading, ...items.map((each) => `    ${each}`)]

function linesOf(peering: PeeringInfo): readonly string[] {
  const status = peering.StreamStatus
  return [
    `Name:         ${peering.Name}`,
    `ID:           ${peering.ID}`,
    `State:        ${peering.State}`,
    ...indented('Meta:', metaPairs(peering)),
    '',
    `Peer ID:               ${peering.PeerID}`,
    `Peer Server Name:      ${peering.PeerServerName}`,
    `Peer CA Pems:          ${peering.PeerCAPems?.length ?? 0}`,
    ...indented('Peer Server Addresses:', peering.PeerServerAddresses ?? []),
    `Imported Services: ${status.ImportedServices?.length ?? 0}`,
    `Exported Services: ${status.ExportedServices?.length ?? 0}`,
    '',
    `Last Heartbeat:    ${goTime(status.LastHeartbeat)}`,
    `Last Send:         ${goTime(status.LastSend)}`,
    `Last Receive:      ${goTime(status.LastReceive)}`,
    ...(status.LastError === '' ? [] : [`Last Error:        ${status.LastError}`]),
    '',
    `Create Index: ${peering.CreateIndex}`,
    `Modify Index: ${peering.ModifyIndex}`,
  ]
}

export const command: Command = {
  name: 'peering read',
  flags: { ...PEER_FLAGS, ...FORMAT_FLAG },
  run(context) {
    const { flags, print } = context
    const [name, isJson] = [peerName(flags), wantsJson(flags)]
    return withAgentApi(context, async (agent) => {
      const peering = await readPeering(agent, name)
      if (isJson) print(JSON.stringify(PeeringInfo.toJson(peering)))
      else for (const line of linesOf(peering)) print(escapeLine(line).trimEnd())
      return 0
    })
  },
}
