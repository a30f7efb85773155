/**
 * Runs a list of pipeline stages, each of which changes the resources of the one before.
 */
import type { ProxyResources } from './resources/kinds.ts'

/** One step of rendering. It must not modify `resources`, which other proxies may share. */
export type Stage<Config, Context> = (config: Config, resources: ProxyResources, context: Context) => ProxyResources

/** Runs stages in order. */
export const run = <Config, Context>(
  stages: readonly Stage<Config, Context>[],
  config: NoInfer<Config>,
  resources: ProxyResources,
  context: NoInfer<Context>,
): ProxyResources => stages.reduce((current, stage) => stage(config, current, context), resources)

/** Combines stages that run only under a condition. */
export function when<Config, Context>(
  applies: (context: NoInfer<Context>) => boolean | undefined,
  stages: readonly Stage<NoInfer<Config>, NoInfer<Context>>[],
): Stage<Config, Context> {
  return (config, resources, context) => (applies(context) ? run(stages, config, resources, context) : resources)
}
