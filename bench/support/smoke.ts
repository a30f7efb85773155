/**
 * The smoke form of the benchmarks (`HANSE_BENCH_SMOKE=1`): the same code with small sizes, to show that it still works.
 * Its figures mean nothing, and its labels may name the full sizes.
 */

/** Child processes inherit the variable, and so have the same form. */
export const IS_SMOKE = process.env['HANSE_BENCH_SMOKE'] === '1'

/** Picks a size, a number of rounds or a duration for the full or the smoke form. */
export const sized = <T>(full: T, smoke: T): T => (IS_SMOKE ? smoke : full)
