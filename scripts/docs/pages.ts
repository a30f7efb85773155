/**
 * The generated reference pages, by path.
 */
import { annotationReference } from './annotations.ts'
import { connectionSettingsReference } from './connection-settings.ts'
import { customResourceReference } from './custom-resources.ts'
import { ERRORS_PAGE, errorReference } from './error-page.ts'
import { routeReference } from './http-routes.ts'
import { metricReference } from './metrics.ts'
import { REQUIREMENTS_PAGE, requirementsPage } from './platform-table.ts'
import { protocolDifferenceReference } from './protocol-differences.ts'
import type { ReferencePage } from './reference.ts'

export const REFERENCES: Readonly<Record<string, () => ReferencePage | Promise<ReferencePage>>> = {
  [ERRORS_PAGE]: errorReference,
  'docs/reference/connection-settings.md': connectionSettingsReference,
  'docs/reference/protocol-differences.md': protocolDifferenceReference,
  'docs/reference/annotations.md': annotationReference,
  'docs/reference/custom-resources.md': customResourceReference,
  'docs/reference/http-routes.md': routeReference,
  'docs/reference/metrics.md': metricReference,
  [REQUIREMENTS_PAGE]: requirementsPage,
}
