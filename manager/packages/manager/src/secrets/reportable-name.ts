/** Join tokens and unlock keys begin with `SWM`. */
const NAME_PATTERN = /^(?!SWM(?:TKN|KEY))[\w.@-]{1,64}$/i

/** Whether a caller's text has the form of a name or id. Any other text may be a misplaced secret, and gets into no event. */
export const isReportableName = (text: unknown): text is string => typeof text === 'string' && NAME_PATTERN.test(text)
