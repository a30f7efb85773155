/**
 * Checks the failover targets of a prepared query, by running the query in each as a failover would.
 */
import { type PreparedQuery, PreparedQueryExecuteRemoteRequest } from '#codec'
import { preparedQuery } from '#endpoints'
import type { TroubleshootClient } from '../client.ts'
import { diagnoseFailedQuery } from '../diagnose-service.ts'
import { brokenHop, type HopDiagnosis, unknownHop, workingHop } from '../hop.ts'
import type { StandbyDiagnoser } from './diagnose-standby.ts'

export const hasQueryFailover = ({ Service: { Failover } }: PreparedQuery): boolean =>
  Failover.NearestN > 0 || Boolean(Failover.Datacenters?.length || Failover.Targets?.length)

/** Returns the hops of each target by its name, in the order in which the query tries them. */
export async function diagnoseQueryTargets(
  client: TroubleshootClient,
  datacenter: string,
  query: PreparedQuery,
  diagnoser: StandbyDiagnoser,
): Promise<ReadonlyMap<string, readonly HopDiagnosis[]>> {
  const { NearestN, Datacenters, Targets } = query.Service.Failover
  const named = [...diagnoser.others.slice(0, Math.max(0, NearestN)), ...(Datacenters ?? [])]
  const found = new Map<string, readonly HopDiagnosis[]>()
  for (const target of [...named.map((Datacenter) => ({ Datacenter, Peer: '' })), ...(Targets ?? [])]) {
    const { Peer } = target
    const Datacenter = Peer === '' ? target.Datacenter.toLowerCase() : datacenter
    const name = Peer === '' ? Datacenter : `peer "${Peer}"`
    if (name === datacenter || found.has(name)) continue
    const fault = await diagnoser.diagnoseServers(Datacenter)
    const Query = { ...query, Token: '', Service: { ...query.Service, Peer } }
    found.set(name, [fault ?? (await diagnoseResult(client, { Datacenter, Query }, name))])
  }
  return found
}

async function diagnoseResult(
  client: TroubleshootClient,
  request: Pick<PreparedQueryExecuteRemoteRequest, 'Datacenter' | 'Query'>,
  name: string,
): Promise<HopDiagnosis> {
  const { Template, Service } = request.Query
  if (Template.Type !== '' && JSON.stringify(Service).includes('${'))
    return unknownHop('endpoints', 'the instances of a template depend on the name that a client queries')
  const args = PreparedQueryExecuteRemoteRequest.of({ ...request, Limit: 1 })
  const result = await client.call(preparedQuery.executeRemote, args, (reply) => reply)
  if ('error' in result) return diagnoseFailedQuery('endpoints', `the instances in ${name}`, result)
  const what = `healthy instance of ${Service.Service} in ${name}`
  if (result.value.Nodes?.length)
    return Service.Connect
      ? unknownHop('intention', 'the callers of a prepared query, and their route, are not known')
      : workingHop('endpoints', `the query finds a ${what}`)
  if (result.value.ResultsFilteredByACLs || client.hidesFrom(request.Datacenter))
    return unknownHop('endpoints', `no ${what} is visible with this token`)
  return brokenHop('endpoints', `the query finds no ${what}`)
}
