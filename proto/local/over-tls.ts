// How `skep` talks to the TLS port of the dashboard. Bodies are JSON, and so are refusals, as an `ErrorDetail`.

/** A WebSocket that carries the same bytes as the daemon's socket. It needs `Authorization: Bearer TOKEN`. */
export const CALLS_PATH = '/cli/calls';
/** Takes a {@link LoginRequest}, and returns a {@link LoginAnswer}. */
export const CLI_LOGIN_PATH = '/cli/login';
/** Removes the token in `Authorization`, if it is that of a person. */
export const CLI_LOGOUT_PATH = '/cli/logout';
/** Returns a {@link SignOnAnswer}. */
export const CLI_SIGN_ON_PATH = '/cli/sign-on';

export type LoginRequest =
  { readonly name: string; readonly password: string } | { readonly deviceCode: string };

export type LoginAnswer =
  | { readonly kind: 'token'; readonly name: string; readonly secret: string; readonly ttlMs: number }
  /** The person has not yet confirmed the code. After `slow-down`, the client must ask less often. */
  | { readonly kind: 'pending' | 'slow-down' };

export type SignOnAnswer =
  | { readonly kind: 'none' }
  | {
      readonly kind: 'code';
      readonly deviceCode: string;
      readonly userCode: string;
      /** Where the person enters or confirms the code. */
      readonly url: string;
      readonly intervalMs: number;
      readonly ttlMs: number;
    };
