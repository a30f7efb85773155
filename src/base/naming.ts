/**
 * Resolves a release's naming mode into named options. No other file compares a naming mode.
 */

/** Which names services have: flat (`api`), qualified with their Kubernetes namespace (`shop_api`), or both. */
export interface NamingOptions {
  readonly hasFlatNames: boolean
  readonly hasQualifiedNames: boolean
  /** Whether services and config entries exist under both names. */
  readonly isMigrating: boolean
  readonly callsUseFlatNames: boolean
}

/** `prepare` and `switch` are the steps of a migration from `flat` to `qualified`. */
export const NAMING_MODES = {
  flat: { hasFlatNames: true, hasQualifiedNames: false, isMigrating: false, callsUseFlatNames: true },
  prepare: { hasFlatNames: true, hasQualifiedNames: true, isMigrating: true, callsUseFlatNames: true },
  switch: { hasFlatNames: true, hasQualifiedNames: true, isMigrating: true, callsUseFlatNames: false },
  qualified: { hasFlatNames: false, hasQualifiedNames: true, isMigrating: false, callsUseFlatNames: false },
} as const satisfies Record<string, NamingOptions>
/** The name of a naming mode. */
export type NamingMode = keyof typeof NAMING_MODES

/** The naming mode as the chart renders it. */
export interface NamingSettings {
  readonly qualifiedNames: boolean
  readonly nameMigration: string
}

/** Returns the options of a release's naming mode. */
export function resolveNaming({ qualifiedNames, nameMigration }: NamingSettings): NamingOptions {
  if (!qualifiedNames) return NAMING_MODES.flat
  return NAMING_MODES[nameMigration === 'prepare' || nameMigration === 'switch' ? nameMigration : 'qualified']
}
