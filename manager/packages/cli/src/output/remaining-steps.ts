import type { RadiusStep } from '@leastwise/contract'

/** Formats the steps that are left for the operator: the reason for each step, and its command below. */
export const formatRemainingSteps = (steps: readonly RadiusStep[]): string =>
  steps.map(({ why, command }) => `- ${why}:\n    ${['leastwise', ...command].join(' ')}`).join('\n')
