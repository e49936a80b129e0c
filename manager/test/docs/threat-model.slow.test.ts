import { expect, it } from 'vitest'
import sdkAreas from '../../../test/docs/defences.json' with { type: 'json' }
import { defencesIn, describeDefences } from '../../../test/docs/describe-defences.ts'
import areas from './defences.json' with { type: 'json' }

describeDefences(defencesIn(areas))

it("each defence without a description is in the SDK's list", () => {
  const ofSdk = defencesIn(sdkAreas).map(({ defence }) => defence)
  expect(defencesIn(areas).filter(({ defence, how }) => how === undefined && !ofSdk.includes(defence))).toEqual([])
})
