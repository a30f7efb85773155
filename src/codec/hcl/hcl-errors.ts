/**
 * Errors for HCL and JSON configuration text: encoding, syntax, size and depth.
 *
 * An error's `facts.problem` is the parser's message without file or position. Code that needs another format (ACL
 * rules: `At 1:8: …`) builds the message from `line`, `column` and `problem`.
 */
import { errorTable } from '#base'

type HclProblem = { file: string; line: number; column: number; problem: string }

export const documentParseError = errorTable({
  HCL_SYNTAX: {
    status: 400,
    message: (facts: HclProblem) =>
      `Cannot parse HCL "${facts.file}" at line ${facts.line}, column ${facts.column}: ${facts.problem}`,
  },
  JSON_SYNTAX: {
    status: 400,
    message: (facts: HclProblem) =>
      `Cannot parse JSON "${facts.file}" at line ${facts.line}, column ${facts.column}: ${facts.problem}`,
  },
  TEXT_ENCODING: {
    status: 400,
    message: ({ file, line }: { file: string; line: number }) =>
      `Cannot read "${file}": line ${line} is not UTF-8. Save the file as UTF-8`,
  },
  TEXT_TOO_LARGE: {
    status: 413,
    message: (facts: { file: string; size: number; limit: number }) =>
      `Cannot parse "${facts.file}": the file has ${facts.size} characters, but the limit is ${facts.limit}`,
    hint: () => 'Split the file into smaller files in a configuration directory; all files in that directory are read',
  },
})
