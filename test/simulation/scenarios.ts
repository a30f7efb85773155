/**
 * Runs all scenarios in sequence for one seed and reports the first failure.
 */
import { errorMessageOf } from '#base'
import { FederationScenario } from './federation-scenario.ts'
import { GossipScenario } from './gossip-scenario.ts'

const SCENARIOS = { gossip: GossipScenario, federation: FederationScenario } as const

export interface Failure {
  readonly seed: number
  readonly scenario: string
  readonly reason: string
}

/** @param log - receives a line for each random action */
export async function simulate(seed: number, log: (line: string) => void = () => {}): Promise<Failure | undefined> {
  for (const [scenario, Scenario] of Object.entries(SCENARIOS)) {
    log(`${scenario}:`)
    try {
      await new Scenario(seed, log).run()
    } catch (thrown) {
      return { seed, scenario, reason: errorMessageOf(thrown) }
    }
  }
  return undefined
}
