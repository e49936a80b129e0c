// Limit (Secrets and tasks): name of a function | 64 characters | `TASK_INVALID`
const HANDLER_NAME_PATTERN = /^[A-Za-z0-9][\w.:/-]{0,63}$/

export const isHandlerName = (name: string): boolean => HANDLER_NAME_PATTERN.test(name)

/** The rule for the name of a function, for messages. */
export const HANDLER_NAME_RULE = '1 to 64 letters, digits and _ . : / -, with a letter or digit first'
