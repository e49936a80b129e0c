/**
 * Removes join tokens and unlock keys from a message. An application may have given one in place of a name or a path.
 */
export const hideCredentials = (message: unknown = ''): string =>
  String(message).replace(/SWM(TKN|KEY)-[\w+/=-]{8,}/gi, '[hidden]')
