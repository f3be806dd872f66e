// The pages that need no session and no script.

import { createHash } from 'node:crypto';

const STYLE = `:root{color-scheme:light dark;font:15px/1.5 system-ui,sans-serif;background:light-dark(#f5f5f1,#14171a)}
body{max-width:22rem;margin:15vh auto;padding:.5rem 1.75rem 1.5rem;border:1px solid light-dark(#d9d9d1,#343a41);
border-radius:10px;background:light-dark(#fff,#1c2024)}h1{font-size:1.3rem}label{display:block;margin:1rem 0}
input{display:block;box-sizing:border-box;width:100%;font:inherit;padding:.4rem}button{font:inherit;padding:.4rem 1.2rem}
.button{display:block;padding:.4rem;border:1px solid;border-radius:4px;color:inherit;text-align:center;text-decoration:none}`;
const STYLE_HASH = createHash('sha256').update(STYLE).digest('base64');

/** The Content-Security-Policy of the pages below. It allows only their inline style and forms to the same origin. */
export const PLAIN_POLICY = `default-src 'none'; style-src 'sha256-${STYLE_HASH}'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'`;

function page(head: string, body: string): string {
  return `<!doctype html><html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>Skep</title>${head}<style>${STYLE}</style></head><body><h1>Skep</h1>${body}</body></html>
`;
}

function escapeText(text: string): string {
  return text.replaceAll(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}

/**
 * The response to a login link or a sign-on. It uses a meta refresh instead of an HTTP redirect, because after a redirect that began
 * on another site, the browser would not send the new SameSite cookie.
 */
export const CONTINUE_PAGE = page(
  '<meta http-equiv="refresh" content="0;url=/">',
  '<p><a href="/">Continue</a></p>',
);

export function refusalPage(message: string, help: string): string {
  return page('', `<p>${escapeText(message)}</p><p>${escapeText(help)}</p>`);
}

/** Returns the login page; `problem` describes the last failure. */
export function loginPage(problem: string, signOnUrl?: string): string {
  // A form could not lead to the provider, because the policy also applies to its redirects.
  const signOn =
    signOnUrl === undefined
      ? ''
      : `<p><a class="button" href="${escapeText(signOnUrl)}">Log in with single sign-on</a></p>`;
  return page(
    '',
    `<form method="post" action="/login"><p role="alert">${escapeText(problem)}</p>
<label>Name <input name="name" autocomplete="username" required autofocus></label>
<label>Password <input name="password" type="password" autocomplete="current-password" required></label>
<button>Log in</button></form>${signOn}`,
  );
}
