/**
 * Copies an answer, which may have parts of the cluster's state. An answer is JSON, so it needs no `copyData`, which
 * would make a list five times slower.
 */
export function copyAnswer<Answer>(answer: Answer): Answer {
  if (typeof answer !== 'object' || answer === null || ArrayBuffer.isView(answer)) return answer
  if (Array.isArray(answer)) return answer.map(copyAnswer) as Answer
  const copy = { ...answer } as Record<string, unknown>
  for (const name of Object.keys(copy)) if (typeof copy[name] === 'object') copy[name] = copyAnswer(copy[name])
  return copy as Answer
}
