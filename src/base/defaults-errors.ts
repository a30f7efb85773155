/**
 * The error for an unknown generation of defaults.
 */
import { errorTable } from './errors.ts'

export const defaultsError = errorTable({
  DEFAULTS_UNKNOWN: {
    status: 400,
    message: ({ generation, supported }: { generation: string; supported: string }) =>
      `Unknown generation of defaults "${generation}": this version supports ${supported}`,
  },
})
