import { type Rules, readOptions, SHARED_BY_PURE_CALLS } from './read-options.ts'

/**
 * Reads the options of a pure call, which may have the fields that programs give to all such calls. If the options are
 * missing, the error names the first port that the call needs.
 */
export const readPureOptions = <Options extends object>(
  call: string,
  given: Options | undefined,
  rules: NoInfer<Rules<Options>>,
): Options => readOptions(call, given ?? ({} as Options), rules, SHARED_BY_PURE_CALLS)
