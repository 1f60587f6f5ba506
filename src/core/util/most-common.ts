/** Returns the most frequent value of a list that is not empty. The highest value wins a tie. */
export function mostCommon(values: readonly number[]): number {
  const counts = new Map<number, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  const [[winner]] = [...counts].sort(([a, countA], [b, countB]) => countB - countA || b - a);
  return winner;
}
