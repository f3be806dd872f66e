import { render } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { LOGOUT_PATH } from '../protocol.ts';
import { type Live, LiveProvider, useConnectedLive } from './live/live.ts';
import { Command } from './parts/notices.tsx';
import { limitWord, rightsText } from './state/abilities.ts';
import { menuFor, menuItemOf } from './state/menu.ts';
import { hrefOf, parseRoute, type Route } from './state/route.ts';
import { MapView } from './views/map.tsx';

/** Loads all views except the map, after the map is visible. */
const fetchViews = () => import('./views/all-views.tsx');

function View({ route }: { readonly route: Route }) {
  const [views, setViews] = useState<Awaited<ReturnType<typeof fetchViews>>>();
  const [isOutdated, setOutdated] = useState(false);
  const isMap = menuItemOf(route.view)[0] === '';
  useEffect(() => {
    fetchViews().then(setViews, () => setOutdated(true));
  }, []);
  if (isMap) return <MapView />;
  if (views !== undefined) return views.viewOf(route);
  // After a manager upgrade, the script files that this page refers to no longer exist.
  return isOutdated ? (
    <p class="warning">This page is out of date: reload it.</p>
  ) : (
    <p class="faint">Loading …</p>
  );
}

function ConnectionStatus({ live: { status, connection, isCutOff } }: { readonly live: Live }) {
  if (status.kind === 'ended') {
    return (
      <div class="standing" role="alert">
        <p>
          Your session has ended. <a href="/">Log in again</a>, or get a new link:
        </p>
        <Command line="skep dashboard" />
      </div>
    );
  }
  if (status.kind === 'live' && isCutOff) {
    return (
      <div class="standing" role="alert">
        <p>
          This manager cannot reach a leader, so this page may be out of date, and nothing can be changed from
          it. Bring back the other managers, or open the dashboard of another one.
        </p>
      </div>
    );
  }
  if (status.kind !== 'lost') return null;
  return (
    <div class="standing" role="alert">
      <p>The connection to the manager is lost, so this page may be out of date. Reconnecting …</p>
      <button type="button" onClick={() => connection.retry()}>
        Try now
      </button>
    </div>
  );
}

function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const follow = () => setHash(location.hash);
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  return parseRoute(hash);
}

function Header({ live, current }: { readonly live: Live; readonly current: string }) {
  const { hello, visitor } = live;
  const limit = limitWord(visitor);
  const menu = menuFor(visitor);
  const open = menu.find(({ items }) => items.some(([view]) => view === current));
  return (
    <header class="top">
      <a class="brand" href="#/" title="Map">
        Skep
      </a>
      <nav aria-label="Views">
        {menu.map((group) => (
          <a
            key={group.title}
            href={hrefOf(group.items[0]?.[0] ?? '')}
            title={group.items.map(([, title]) => title).join(', ')}
            aria-current={group === open ? 'true' : undefined}
          >
            {group.title}
          </a>
        ))}
      </nav>
      {hello !== undefined && (
        <form class="who" method="post" action={LOGOUT_PATH}>
          <span title={`Skep ${hello.version}`}>
            {[hello.user, `cluster ${hello.cluster}`].filter(Boolean).join(' · ')}
          </span>
          {limit !== '' && (
            <span class="badge" title={rightsText(visitor)}>
              {limit}
            </span>
          )}
          <button type="submit" class="quiet" title="End this session of the dashboard">
            Log out
          </button>
        </form>
      )}
      {open !== undefined && open.items.length > 1 && (
        <nav class="group" aria-label={open.title}>
          {open.items.map(([view, title]) => (
            <a key={view} href={hrefOf(view)} aria-current={view === current ? 'page' : undefined}>
              {title}
            </a>
          ))}
        </nav>
      )}
    </header>
  );
}

function Page() {
  const live = useConnectedLive();
  const route = useRoute();
  const [current, name] = menuItemOf(route.view);
  const main = useRef<HTMLElement>(null);
  const isFirst = useRef(true);
  useLayoutEffect(() => {
    document.title = [route.subject || name, 'Skep'].filter(Boolean).join(' – ');
    // Moves the focus of keyboards and screen readers to the new view.
    if (!isFirst.current) main.current?.focus({ preventScroll: true });
    isFirst.current = false;
    scrollTo(0, 0);
  }, [route.view, route.subject]);
  if (live === undefined) return null;
  return (
    <LiveProvider value={live}>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Header live={live} current={current} />
      <ConnectionStatus live={live} />
      <main id="main" ref={main} tabIndex={-1}>
        {live.isLoaded ? <View route={route} /> : <p class="faint">Asking the manager …</p>}
      </main>
    </LiveProvider>
  );
}

const root = document.getElementById('page');
if (root !== null) render(<Page />, root);
