/** Lists the domains of a service, as links unless they are wildcards. */
export function DomainLinks({ of }: { readonly of: readonly string[] }) {
  return (
    <>
      {of.map((url) => (
        <div key={url}>
          {url.includes('*') ? (
            url
          ) : (
            <a href={url} target="_blank" rel="noreferrer">
              {url}
            </a>
          )}
        </div>
      ))}
    </>
  );
}
