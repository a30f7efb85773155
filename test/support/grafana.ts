/**
 * Types and a loader for the Grafana dashboard in the manual.
 */
import { readFileSync } from 'node:fs'

interface Source {
  readonly type: string
  readonly uid: string
}

export interface Panel {
  readonly id: number
  readonly type: string
  readonly title: string
  readonly description?: string
  readonly datasource?: Source
  readonly fieldConfig?: { readonly defaults: { readonly unit?: string } }
  readonly targets?: readonly {
    readonly refId: string
    readonly datasource: Source
    readonly expr: string
    readonly legendFormat: string
  }[]
}

export interface Dashboard {
  readonly uid: string
  readonly title: string
  readonly schemaVersion: number
  readonly templating: {
    readonly list: readonly {
      readonly type: string
      readonly name: string
      readonly datasource?: Source
      /** The query that provides the variable's values. */
      readonly definition?: string
    }[]
  }
  readonly panels: readonly Panel[]
}

/** Reads the dashboard from the documentation. */
export function readDashboard(): Dashboard {
  return JSON.parse(readFileSync(new URL('../../docs/operations/grafana-dashboard.json', import.meta.url), 'utf8'))
}
