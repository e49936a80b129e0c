import areas from './defences.json' with { type: 'json' }
import { defencesIn, describeDefences } from './describe-defences.ts'

describeDefences(defencesIn(areas))
