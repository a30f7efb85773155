/**
 * Marks the problems of a status that follow from another problem. They stay in the status, for programs that look for
 * their codes. Pure.
 */
import { findRootCauses } from '#client'
import type { FederationProblem, FederationView } from './status.ts'

/** Sets `CausedBy` in a list of problems of one datacenter. */
export function markConsequences(problems: readonly FederationProblem[]): readonly FederationProblem[] {
  return problems.map(marker(new Map(problems.map((each) => [each, '']))))
}

/** Sets `CausedBy` in all problems of a view. */
export function withConsequencesMarked(view: FederationView): FederationView {
  const lists = [{ Name: view.Datacenter, Problems: view.Problems }, ...view.Datacenters]
  const mark = marker(new Map(lists.flatMap(({ Name, Problems }) => Problems.map((each) => [each, Name]))))
  return {
    ...view,
    Problems: view.Problems.map(mark),
    Datacenters: view.Datacenters.map((each) => ({ ...each, Problems: each.Problems.map(mark) })),
  }
}

function marker(datacenters: ReadonlyMap<FederationProblem, string>) {
  const causes = findRootCauses([...datacenters.keys()], (problem) => ({
    code: problem.Code,
    data: problem,
    text: problem.Message,
    datacenter: datacenters.get(problem) ?? '',
    keyId: problem.KeyID,
    endsWith: problem.EndsWith,
  }))
  return (problem: FederationProblem): FederationProblem => {
    const CausedBy = causes.get(problem)
    return CausedBy === undefined ? problem : { ...problem, CausedBy }
  }
}
