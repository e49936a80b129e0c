import {
  type OperatorCommand,
  type OperatorEvent,
  type Operators,
  operatorEvents,
  operators,
} from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'

/** The operators and their certificates. */
export const operatorsStatePart: StatePart<Operators, OperatorCommand, OperatorEvent> = {
  ...operators,
  history: operatorEvents,
  kinds: {
    'operator-admitted': { effect: 'gives', generation: 1 },
    'operator-certificate-recorded': { effect: 'gives', generation: 1 },
    'operator-evicted': { effect: 'takes', generation: 1 },
    'operators-pruned': { effect: 'gives', generation: 1 },
    'operator-restored': { effect: 'snapshot-only' },
  },
}
