/**
 * The federations that, with the one in pairs.test.ts, cover each supported pair of options.
 */
import { testRow } from './pairs/story.ts'
import { OTHER_ROWS } from './pairs/table.ts'

for (const row of OTHER_ROWS) testRow(row)
