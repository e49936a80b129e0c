SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE FUNCTION public.leastwise_v1_changes(request jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  answer jsonb;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE 'LW003'; END IF;
  PERFORM FROM leastwise_leases WHERE expires <= clock_timestamp();
  IF FOUND THEN PERFORM leastwise_v1_lock(0); END IF;
  SELECT jsonb_build_object('revision', head.revision::text, 'compacted', head.compacted::text, 'watches', (
    SELECT jsonb_agg((
      SELECT coalesce(jsonb_agg(leastwise_v1_row(k) ORDER BY revision, key), '[]') FROM leastwise_keys k
      WHERE revision >= (watch->>'from')::bigint AND revision < (watch->>'from')::bigint + 256
        AND (key >= watch->>'key' AND key < watch->>'end' OR key = watch->>'key')
    ) ORDER BY place) FROM jsonb_array_elements(request) WITH ORDINALITY AS w (watch, place)
  )) INTO STRICT answer FROM leastwise_counter head WHERE id;
  RETURN answer;
END $$;
CREATE FUNCTION public.leastwise_v1_compact(request jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  up_to bigint := (request->>'revision')::bigint;
  since bigint;
  top record;
BEGIN
  IF up_to > leastwise_v1_lock(0) THEN
    RAISE 'the revision lies in the future' USING ERRCODE = 'LW002';
  END IF;
  SELECT compacted INTO since FROM leastwise_counter WHERE id;
  FOR top IN
    SELECT key, max(revision) AS revision FROM leastwise_keys WHERE revision > since AND revision <= up_to GROUP BY key
  LOOP
    DELETE FROM leastwise_keys
    WHERE key = top.key AND revision <= top.revision AND (revision < top.revision OR value IS NULL);
  END LOOP;
  UPDATE leastwise_counter SET compacted = up_to WHERE id AND compacted < up_to;
  RETURN 'null';
END $$;
CREATE FUNCTION public.leastwise_v1_lease(request jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  named bigint := (request->>'id')::bigint;
  lasts integer := (request->>'seconds')::integer;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE 'LW003'; END IF;
  IF request->>'kind' = 'grant' THEN
    INSERT INTO leastwise_leases VALUES (named, lasts, clock_timestamp() + lasts * interval '1 second');
  ELSIF request->>'kind' = 'keep' THEN
    UPDATE leastwise_leases SET expires = clock_timestamp() + seconds * interval '1 second'
    WHERE id = named AND expires > clock_timestamp() RETURNING seconds INTO lasts;
  ELSE
    PERFORM leastwise_v1_lock(named);
  END IF;
  RETURN to_jsonb(coalesce(lasts, 0));
END $$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.leastwise_keys (
    key text NOT NULL COLLATE pg_catalog."C",
    revision bigint NOT NULL,
    value bytea,
    created bigint DEFAULT 0 NOT NULL,
    version bigint DEFAULT 0 NOT NULL,
    lease bigint DEFAULT 0 NOT NULL
);
CREATE FUNCTION public.leastwise_v1_live(low text, high text, as_of bigint) RETURNS SETOF public.leastwise_keys
    LANGUAGE sql STABLE
    AS $$
  SELECT * FROM (
    SELECT DISTINCT ON (key) * FROM leastwise_keys
    WHERE key >= low AND key < high AND revision <= as_of ORDER BY key, revision DESC
  ) k WHERE value IS NOT NULL
$$;
CREATE FUNCTION public.leastwise_v1_lock(revoked bigint) RETURNS bigint
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  newest bigint;
  ended bigint;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE 'LW003'; END IF;
  IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
  SELECT revision INTO STRICT newest FROM leastwise_counter WHERE id FOR UPDATE;
  FOR ended IN DELETE FROM leastwise_leases WHERE id = revoked OR expires <= clock_timestamp() RETURNING id LOOP
    INSERT INTO leastwise_keys (key, revision)
    SELECT key, newest + 1 FROM leastwise_keys k WHERE lease = ended AND lease <> 0
      AND NOT EXISTS (SELECT FROM leastwise_keys later WHERE later.key = k.key AND later.revision > k.revision);
    IF FOUND THEN UPDATE leastwise_counter SET revision = revision + 1 WHERE id RETURNING revision INTO newest; END IF;
  END LOOP;
  RETURN newest;
END $$;
CREATE FUNCTION public.leastwise_v1_range(request jsonb) RETURNS jsonb
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  head leastwise_counter;
  low text := request->>'key';
  high text := request->>'end';
  most bigint := (request->>'limit')::bigint + 1;
  as_of bigint;
  rows jsonb;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE 'LW003'; END IF;
  SELECT * INTO STRICT head FROM leastwise_counter WHERE id;
  as_of := coalesce((request->>'revision')::bigint, head.revision);
  IF as_of < head.compacted THEN RAISE SQLSTATE 'LW001'; END IF;
  IF as_of > head.revision THEN RAISE 'the revision lies in the future' USING ERRCODE = 'LW002'; END IF;
  IF high IS NULL THEN
    SELECT jsonb_agg(leastwise_v1_row(k)) INTO rows FROM (
      SELECT * FROM leastwise_keys WHERE key = low AND revision <= as_of ORDER BY key, revision DESC LIMIT 1
    ) k WHERE value IS NOT NULL;
  ELSIF request->>'order' = 'descending' THEN
    SELECT jsonb_agg(leastwise_v1_row(k) ORDER BY key DESC) INTO rows FROM (
      SELECT * FROM leastwise_v1_live(low, high, as_of) ORDER BY key DESC LIMIT most
    ) k;
  ELSE
    SELECT jsonb_agg(leastwise_v1_row(k) ORDER BY key) INTO rows FROM (
      SELECT * FROM leastwise_v1_live(low, high, as_of) ORDER BY key LIMIT most
    ) k;
  END IF;
  RETURN jsonb_build_object('revision', head.revision::text, 'rows', coalesce(rows, '[]'));
END $$;
CREATE FUNCTION public.leastwise_v1_row(k public.leastwise_keys) RETURNS jsonb
    LANGUAGE sql STABLE
    AS $$
  SELECT jsonb_build_array(k.key, encode(k.value, 'base64'), k.revision::text, k.created::text, k.version::text, k.lease::text)
$$;
CREATE FUNCTION public.leastwise_v1_start() RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
  INSERT INTO leastwise_counter
  SELECT true, coalesce(max(revision), 1), 0 FROM leastwise_keys ON CONFLICT DO NOTHING
$$;
CREATE FUNCTION public.leastwise_v1_txn(request jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  newest bigint := leastwise_v1_lock(0);
  writing bigint := newest + 1;
  succeeded boolean := true;
  ranges jsonb := '[]';
  step jsonb;
  name text;
  old leastwise_keys;
  difference integer;
  held bigint;
BEGIN
  FOR step IN SELECT jsonb_array_elements(request->'compare') LOOP
    name := step->>'key';
    SELECT * INTO old FROM leastwise_keys WHERE key = name ORDER BY key, revision DESC LIMIT 1;
    difference := sign(CASE WHEN old.value IS NULL THEN 0 WHEN step->>'target' = 'modRevision' THEN old.revision
      WHEN step->>'target' = 'createRevision' THEN old.created ELSE old.version END - (step->>'value')::numeric);
    succeeded := succeeded
      AND CASE step->>'is' WHEN '=' THEN difference = 0 WHEN '<' THEN difference < 0 WHEN '>' THEN difference > 0
        ELSE difference <> 0 END
      AND (step->>'holds' IS NULL OR decode(step->>'holds', 'base64') IS NOT DISTINCT FROM old.value);
  END LOOP;
  FOR step IN SELECT jsonb_array_elements(request->(CASE WHEN succeeded THEN 'success' ELSE 'failure' END)) LOOP
    name := step->>'key';
    IF step->>'kind' = 'range' THEN
      ranges := ranges || leastwise_v1_range(step->'range');
      CONTINUE;
    ELSIF step->>'kind' = 'delete' THEN
      INSERT INTO leastwise_keys (key, revision)
      SELECT key, writing FROM leastwise_v1_live(name, coalesce(step->>'end', name || ' '), writing);
    ELSE
      held := coalesce((step->>'lease')::bigint, 0);
      IF held <> 0 THEN
        -- Above READ COMMITTED, only the row lock shows that the lease was revoked after the snapshot.
        PERFORM FROM leastwise_leases WHERE id = held FOR KEY SHARE;
        IF NOT FOUND THEN RAISE 'the lease has ended' USING ERRCODE = 'LW002'; END IF;
      END IF;
      SELECT * INTO old FROM leastwise_keys WHERE key = name ORDER BY key, revision DESC LIMIT 1;
      INSERT INTO leastwise_keys VALUES (name, writing, decode(step->>'value', 'base64'),
        coalesce(nullif(old.created, 0), writing), coalesce(old.version, 0) + 1, held);
    END IF;
    IF FOUND AND newest < writing THEN
      newest := writing;
      UPDATE leastwise_counter SET revision = writing WHERE id;
    END IF;
  END LOOP;
  RETURN jsonb_build_object('revision', newest::text, 'succeeded', succeeded, 'ranges', ranges);
END $$;
CREATE TABLE public.leastwise_counter (
    id boolean DEFAULT true NOT NULL,
    revision bigint NOT NULL,
    compacted bigint NOT NULL,
    CONSTRAINT leastwise_counter_id_check CHECK (id)
);
CREATE TABLE public.leastwise_leases (
    id bigint NOT NULL,
    seconds integer NOT NULL,
    expires timestamp with time zone NOT NULL
);
INSERT INTO public.leastwise_counter VALUES (true, 10, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/head', 2, '\x4c5745560102000027fb40324a10cf7bb4dca24d020fcd3d42ec693f188799664860300d6ce48bf4b16db52abc1da11ac834dcd36911155f0000000000000002000000000000000000000000000000004c5746520500000000000000000000950000000000000001000000000000000100000000056da7fae2e9530a0c04d382f12c3445bc174a09501eb5cad5679535cd36a6efdbc5c750235fb6f34182ca0faa31492faa0b40a23a27b0024582f09a9da166fa4d531dbc326e047123fc4a25b117f6c13834e6c465db506ec981a0da9693bc6ea8a944b8e224db9526da1d6feaa8eb330b351bb7e826decdc7e4c2f2df8eb394c8d23be173df0cf9a2dbf4cb39f9cc538153f229c6d9dfcb1b76f655825e61a1e82622770e4c0eb7bf', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/roster', 2, '\x4c57454b01010000000127fb40324a10cf7bb4dca24d020fcd3d20323939376365363264326563656233646666346336323939343039363735623852a588e9be22e83499191060a9592f3a5a007d6bc857993e006f9288fd61730d00ee39c9836b94407a1380e185740a91101eb586c04361d57586579f02145443b44c72ac70bf0f4263544c643c7bac3dbee3c035e69507906b59e2c5332d478757b6882c326d95fb5b9d3784af67b9041aca8b8a7ab7cffbaf438f6f919712cf8334788fbe295f7cb4c302311b4c3294197ccea7c369aab3b599d25400d0b024f2392ca670fc849feb547407aef960cd5fc2acd70cb5987375cd209c61b55d163e64f399cc66d992bdb2ab267a9984aa9e3b6c37c834e27f295a7b25e56827b0f862ed8102455fa03864a8564a8a6c5cce42d85da6be8b5f49eef3dcba5112c809f81472836bfff6b2e2efe5331ab2784c5745560104000027fb40324a10cf7bb4dca24d020fcd3dd1de92d4ed4bff26b0402db66d3a53298161f0f06279d794a102ae39c8c0e5260000000000000001000000000000000000000000000000004c5746520500000000000001000000220000000000000000000000000000000000000000c768eb0e0cc77cee61c8f65332f29b9365243c74cd6d98ae9e0d1a15c9575b84b0fff8750e1a99dfaf4c63a868136d7e8a5158232211', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/snapshots/d1f1a07c8a1b037a82f6c251d860ce83/00000000', 2, '\x4c5745560103000027fb40324a10cf7bb4dca24d020fcd3dc33df17213179a1f8fa5cbdf406183b44e4a6ffff8661435dfc25d88036886d80000000000000000000000000000000000000000000000004c57465204000000000000000000103f0000000000000001000000000000000100000000390d58610a1c32cb5632aea91cf6fd6767975fe2fbf8065e2042764c94b9513df4237679fb09574ff0882b41c8267dae7ed57c900020447a66fef261c7e0d26762de24114aeb60c086fc274f243acd544716cb1a4637a6c021638d0e8eda63eb5f97f082fea742facb3d72797a868fc5a2809d43dbbd0d6c3e3cd31af8a4f3f49e9b4fd7f435a03ce1a8c544e45b9b454d060342950ec5d6a36ad6ee5ec520f8c2bc690e903914f4bd7970de8075941901e2cad8c4614b01df1caf98732ecc446147c06d3ae60f76282a9ab043629ec725a0b45bef32db0b6bb3ba9067f91a8463ca518f3bec37c7683927221a96602ec7f37953d394a57550ea4e1473535568be3f95f25e7d7806ff9e1bb490e6fa6c22fb55672fa337f5ba2ba17d2165f6300f8a8d355339ea288f443fe20171a17d6e5e47c32a0960348c1ec4f6d028421ba56fe2b35f54a0edacff1c1b7aa1f2110b176c1a639dd6912b80b2a84682013619605a0feb4a702ce454ddce9cb8b4579a84af0cb752dff49afc335ad73e606ac3295a3da0db39abd44fb37774d29a099b396aef0be179664ac382bdc8833048cfb573aefcd759c2bedf87951a88a18b2d7891f173fb049637f320aa6093d6828cb488fbf6efc47be38e924c0731ed63dc92173483219f64023388c32628ad059fcb1953e954b98c6f8fa65884ffab6b41505341cbcbf655e8b68fabca3022c64afa8c32b7bcd6f60060010310e79d6c8bc302def43e64a9442d3b5ea389a59611d9866ab030c38f58a800eeb9883e69bb33f10a933b297b5825899a504cd76e3989fb65184ba2386a806bfcbd87ed26022036caf8e384710962b1bdff66884cc1b23ecb3c9290fcd7661cb73f720e3e9f00d074a81494df387d83f84bfe61f3be6667eb427faf58a290c467b6223d02399eb6d741127aaaacc05ec04b78d531d00006b622030aad7cb1bc72d15987c6d9957c9d3ed7bf4f92290bc0d13debda6c4c6721f4b85cb3282dd65a4962199337a1701d023562b802542b7332596263cefb2902a73cd8208e8348c28dab804955874e932ae3cc0e3a7ddcc11faddd8509615b3dd4a54fdf74dfa8b56f6cd8958d05883392a4375c0cc7a40fb1cb4b0378beed01205fc4ba3fca8a556d29cebadfa15a8e6731c960ba7ebd3f04cab4a2ddc0715114e5a6102f8a4c2e24ac0e5ec3278fdca7a6970fa8a1d4c674436a8a40cb67da82e7c117e3499bdd7fa06e9e362740448cf48b23f75165645772b8e1e4e796678f6cdd1795bd0df38b4034d13e5b97a0d5f121470148616aa8b021f074abadb39c955b497e474db5f3b96ab00d75822eef6e63e7c5bd98f52f416bde93d214cec6fcb727ba377d8b947f09971140c40e2db3beedcd860a941139683142f19fa66459222542978d6f237ad59d8aab21dc6e790639f818fbfdf2f9fdd596a1ef9238ed56e5947eefa1255d1e47a6b44b6f6f28385a17e7b8bffb36f320b2b797d769d01d863e3e769a35336f1d71df699f6242cd8b7cbd83099941829b9ab861ae881b1c62744b679cd22c5cdf4c1c177e2536b983070e1ea0273b3a4a7104f8f7d3eab82806dac99ac00a01734c413622869168fe4d48ba1fcd19480880dd5267db3b0d04b24391352dddf917540c6f8aff2c7cd7a2ea8c8801bc4c2599b6285858955740a3fb8ed9dcb892d40cc8bbd75b70d1dc25b6301c8577ea12dc5aaa5e6d4f9b24acaaa7b15b334ac08442f408c4a00518e89210c912561e62d27106d85f41ca8196e1d289943f542a173a6c4798c2949d5aed0ff65420608413a2f0a501f2a358fb64cadcccca7faa9d3b5aa98dc960ae88b505b0d8659da27aeac9866236c219ccdd71f138d47d3a5f6a1b0db23da0f516ccc15c3f4d19d43d5b8d16d30103283337886702b2eee2824389cee1bef2bd974eb5f7ba25b8615d0349683821a02464a3918decb13a7163924ecc39b9cb856c22fc3bbb1b41a8ebaa245dff7bf6f64298a4c6d695d6efc81d6cb1c9f77c4c1a28decd62efafe3287338fec0571ae5ca9b5e75a241a5ff4c802d0fb5687faa16e95ea8fcbe5b33c79435cd91779a59cbc0cfb80fd9306231bba85479c41212cc03b3b41efdb7d033d449b56fee3f67fd4c3e6c21b5c870a4d04215c1ccd1b1f81606501e9609aad05694bbc856bcf205967d4411f2fd498401efade0ca63f003d8b8be859d53a5199d008bffa93ca94d134f499d16184beade527ece82f3bcaecb0457e4d04ea9176cccc885551554b7abebce0b8d442322e08bec2ec536b77e6c47916a6eae653be82935265d65cf1a4fa8215a88532fe898e7706bf937dfd4cdede39da8191bb5b53e0afb6eca5baad89f875606b187ab0777faff1ed9de5df1a2b9fff062aa15f6ba189350e014510ae59f09bb5522b57dc3f6fb5e19def4fef85fb2cd74e6614f79f5db92bb7717adb21b1aee3460280ca1f7bcff935f50085840afd55ba35e2a3b0e751645c2279962e842904cb3b3603d370bcc918180cee9ba693e5d5560802286887d09b527354c95698af98a96629d1896c2ef7564b213324194345a22bc5229794644e1e1e9cf4df3f87b260dd3546638b7a0449c016dae7d8cf0c7bcf1c88cf190d16a1e4f7336030c8bb30665d34a96b9aed74c426c9423fc3467c5e3321e7a060ba13ebfda4ebe62600baeacb0bbd83743054726b017a7bbd693243844436ea945495514538d05f0fa6f9d528765fcf842afb8d74e9f1f56266fcabff296413278a2fbfb017e9b372947f3a087882c56b26b9a5476bd3d21358a7804a8094d88512e4af41d71d81b4fe6d2d3a7fc348ae30ae8336e355d8380f2d425ed8df68613edfe73c0237acdf8db440a32863d8128d7eb89b41ce88feb790ef1f2aa8531e770cb200172cd3a14c29bcf36639a571ca33e23708cb9c86d4c9138936606213481a783ab5f15fd587091ee07a88de2519cce77844a306f9a4f6e9e28b03fb1f564532f28e3d2024a432a5022af80fe18fd2db6362c4f27a62beebe74182c0b442dd9499e97932c27bc9eaddf8c32fd65e156b261d74de970a029972090d0bb4c9a469bf4649006a00e95ce38c1f803741d3d459bd79f575196e93750440b0288f4c4970c6d37756b0cb3f1bc4bfe61070433f5e511bfb49bdcd28b2a7bebb666725fccc977ef40daff9ede9ebb83d8055b02d952a49282e4885fa37c12747aa9e95b686d6e786f2dcbbe186664a3f168ed2e57e782c8adf84a337c0f3cd1c5a53feb184f54d94a1c1761f2083321bee45f1dafa65ff53459417b85f8e39ea3fbc8062f19f1d7ee956c4893b940a44d9cc8b041599f88563c5a486a4ba565824714ccf88e62b665f608dc0c526992c138e7a9fad2201a624be5c9826f86e9a74e0ae9cbbf817499dc89a77596210c5121dc263d53c4be9e14ddf127c8dc8e98da06e776a412cb983ae824cc8641f94375352ae086d5f4edb44fb763dd75273b50fffaba9221923981ec9465668bdf1da0bcd5b4794f70d8793e889eefad91a7b5de89dc211c83ebc2f0fed03054a4986628f0591138b7a1ed5d443c0d257fc6701bf4ac7db172316a7900ab401a0078aa6a16cef30388ab056c042d3f196db937e2ba01d59447526b0e27c62e7b50a77adcb0ed140b3eaee600ebd4e030f98400a88dad9134d64adaa91a879f0c9826f66174dfd67ced2133f782bbe0d3848ce1b42a6ef3e77f0558ef377b0f66babb12f27b1ee25ade7834211ffb2b2bdd45034d926471510b662b6d5591d1167f73468761b4bb2308cbe465d1ecac1e2d9e64e6d6458986425e031fe37454673c32bd1e90585dfce76f6aaadbae633eba7fa395f76429892db6024acab087f23dd572cab52af89c4f08de65b6ae14dea51c5fac3839787427a9b93e4b2883a22d7f475e8a1521da71b23a1800eab42ba554d05b23a02eba3b59aca6d35114e63edf76ae93bc5d67e0dc01aecfd8b5e37d8dec4a233e122801f4ee24ffc92ab39e50b0e6759f67775956c554028de95f448f89b07dbebd42325b0560a04da3ba7ec5a0dffa4d6bdd15d7500cc29138f7cbe7ebaa769975d85fb31acdfe447faca8bb00895d2507931ab0bf141284cf0f3355039645ab5d7615a6ed036933095b3d02daa4d0010059a3348505bd65ce88992c975fdac009dc85352d0f9d736d43c8e4e57115f857135aed6bae6393811c50555f236488d3d479135e1b472a1e159dbcfc558ad79898665c171ab2ef093fa16a3175a260416c20fdb3ced47b1ca498d866352751bc894cc249f2c7364def0b142db141a51c6b6bec469039b7e6e0d0232b6d197f511be43b252cc6f770fbd865022225c1e588e96bfe9d4bdb0b85e1c12193f8c4db229a7144de2c43beaa927220771962b49d21a70bec24f918fd13ecac4b50e943194335dbd405c7b12ab90f6b9ca5d9bd7461c59a687bd2b5820321f95a59543e09c5f5bbd43569a9cb7778f6dab584206c405c220bc91a58831ad9b29409e7759af39ecff0c424ef8616d499a362f78f28ba37ba181e4eac3baa2460b6cc5f67515b1ac31aae6c90f20613c5a33ddef5d619ee801e7525a5cc6dc3e6a792103abe66a0080c24b04f72fa4b46a2861650aa2ee2cd2cacfe1ed46933e2548bf992d89ad9b08b1a969cf2d4d06e8d6f29e5116e7fe8f6bb8188e0ef306fd9b2c66aa24411cbc9964ef1dfe9ad28b030043300e8b434531b5159e88eec95654f162c0231689d2cdfa11a69778ce9917f9d2d60409f1e6e67080883faa229e6b33f28365c737396c77a9252f61109e1ab593eff3e454a63e1797f6fea63c7619679de4fb3effc3e8d7b91c85ca50ad983358dece3247316b8cb93370f111948aa779e61f6c61a10d4c08d308cbfe477d3aa5807612fe6bb8a96eb4eff9d7815cf66cb9b20fa751ab7b267c83a7c5da2b5ca022ccb2d1b28ade13f9b9276584fbd3ef60e416726a64dd65c3345d7423a2fb97f0067a4c163e71f26c061171d59382165189adc81873c3982b0333123d4b4fdc19d2927612efe58727d3071b86c6f207b7e793a2c9fe79ed583e7bcfb56fe283521e2b09015fd57d1b2c929108d95f16acea92725dfa48a116e1a6e380bd15f1633691887f034859d8264c772d39b78a8f6b517b91e31675ef3a51b52e6f448a14ff4a2a805c16ee14f5816e7557aac8ecfeef67aa4a5ca603a4e8d9a468c8959c6b0cd514ca8837778b9ce208fdb4e72e4ee660116f6e8e85bb273c172edbcdd0fb95e47c44c3f50432f4919afed1454cebec2ab1fb55a2fea8b2f1068a266ec685ff91049f77751b207e62bddbe00f4cad4013fe067eb0e81c8ce4e28a45c8ff3a79c0170981e4cec7eba6f20b5c7bc280aa1349c4a6090693c669a0aff9dcb4a8d2f872aa2062275de85dba6db6fe8f51d3c4ca030d9f15addec91d027cb83c8bffa60c651bc6f8a743f665ca49bb4208084f44b6edbacdd4dfc6cb0920519d036c03c970ec7726157464daa163867139081a37f0536972706b2e1c9a1dd1754e352befc9cbb976460e89bf058ebaefe90cc4838a685761fddc0f446dd7fb37498e9be322e2b56b0a012dad84c3a697eaf07cef1c9a95f9df89a29222ade8b2e2b3e100bb724090f860ab79f2fe4841a65d815375f98ce21bce74782c1fdf4fb291e8c5047b7414590a162d20e08ed063d729c75ea569427f0911259d392da568eff442f0c8b78edc6cc7492758a3f0535a62a1f95521643295fbaac7a82b0dc34280cec9882a1360638d7b489c0cb32514ae2db812f554e252c699a70272b350a5a344f4c77cea58007b923f27bada0532e87cc64898742b09cc76bb7ef5ebf4573bb531bd61db6197de657fc95c75990f01b87ff5037f7920d15801e1884e3dfa3d8c1cef323', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/claim/keys/2997ce62d2eceb3dff4c6299409675b8', 2, '\x5200ca9487672d2736a1f0370b49dba53e1dd14213cc785641fbca83285a0935a12909c8ea21932ecfda40a694745d4dff9085981c244ed0fe2e7e78a8e4fc993f27a2717f54711259f0fda466fd6a1697df45a6d1b30fd68acbe6e84f747c6600c8cf12a582bdeb2d798dba15ca80c3f754baf28b08a6fe52d3fe055c56179d5847861ebb125356cdd69c8752e395bbe9efffd06c2e07e7965149e418b0f60f69cf78aae966f21525d93383e80cde361c609cbd9028d6fea7bf68ebaddbdf149c56020f99d9bf582b9c9e0074d4ee2474725d7f3a9991ed7f418639a73d2c591b9a302b', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/claim/cluster', 2, '\x78306c386c3178776134767a7a77366568303837396e357470', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/frames/0000000000000002', 3, '\x4c5745560101000027fb40324a10cf7bb4dca24d020fcd3df6542c96a28f10284d1d88498ae727eeca5cb044ab158d871eb65fbe2d2bc9ba0000000000000001000000000000000000000000000000004c574652010000000000000100000089000000000000000200000000000000010000000010495e316b549615c4caf9b343710872837d3a6bc71a3acb11e07b2cbab061c276dd71c089e31b9042d4a583cc870f32af6f7096ec67b8397979b5f77a4dc3497ce02459c9d97d8d25ceddff3f83c49a60ffc37de4e829586a133833cfb109c7d18d5ce7f6a869aa5b72af765757dcd9bc92f0d480d9841ee70af5ab4bdfbb87d59af449c3dc2c0877c82048ce2cf5528ad5c2b9264e0a51fed01f2bdd', 3, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/head', 3, '\x4c5745560102000027fb40324a10cf7bb4dca24d020fcd3d7e5d4449717e9b9eef73f00295d086d1855da061ecb02f70516596f8c2d93d9f0000000000000003000000000000000000000000000000004c5746520500000000000000000000950000000000000002000000000000000100000000b8a7cb34faf1f5bdf7b935683340d6cf01161f82bf714d2d0725fd82f878a076ea2a60ace93155e8bb305c1c6e5186d4b7ec1027224039aa4658cc7d7cad20372f034217e47050a30b28c4b1d59b63fc696031dc13c5ae9b31eae79a42c1804cd63a3316832b3f137b7e64b401f21d911bba80e23ef8b34fcd46a25139026d15ec218dab70123a7409bd354552a9d168e0b0e6e36619a32360193fbf9914250412d3b252b2998e6a5a', 2, 2, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/present/l7qyvosr05z5bt07dtozliyuv', 4, '\xe77d64524c839d89e8262055ac899f0d82f5a7469810e23dda26e743ed1d00eeb42caf1cc1bd2acb22964a4606b6b8801ce2ba54dd6a679d80d92b84a951c9629a7ac197daba6e7bb69e9537d0309dffc780177482b0028de38db6d90d4f3c74b2e7195debea3143052cd3b2092855bd3295e42a615b46de2aa14e2efb0ea930b4f23a0530d6d432ce04b42d22f7850d04cd163264e35193634957010f4903c9f792ecbc5a0977', 4, 1, 7778999956593624391);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/leaders/manager', 5, '\x3239393763653632643265636562336466663463363239393430393637356238', 5, 1, 333242130474463383);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/write-probe', 6, '\x00', 6, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/frames/0000000000000003', 7, '\x4c5745560101000027fb40324a10cf7bb4dca24d020fcd3d89db4df49825f8f271393d431ab82d6896b9fcaa27f0afd05efe7d2f96abba6a00000000000000022cf5528ad5c2b9264e0a51fed01f2bdd4c5746520100000000000001000000a4000000000000000300000000000000012cf5528a2ecdd86a82c58ad6d35ac075385a8b8a597503e8de8ac4091554aa2b3956e63261bd0ee58d088b1ec5252ab9a4829f2796fb4d3b6b4d2b6c8a8dde2d4b605fc3a68a65efe987923d6015d6fa677e513236a3e8e59db7c08a1690e9b32b4af133aaa4fae820c8faecc21f8b6295b420bd7aa09def2c512f57d3a5d263c7bbea9afdbf16300431f5a75aa0ca4c2aafd683698d812ff4f95289cf4e84fdba4143bf666324f10845466472c16baa4a55cda6b8a7c5a5f6a0020b', 7, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/head', 7, '\x4c5745560102000027fb40324a10cf7bb4dca24d020fcd3d5fe63efadfff06167c77b8bd870154d2cb5300c1f1b707cf0577069f3baeb0090000000000000004000000000000000000000000000000004c5746520500000000000000000000950000000000000003000000000000000100000000653112b189e8aa0a4a131678914009522da9f9b95b72eaea52dd34beb5e20149884aa7b9b7c6598fbc0f64f18a638ceb60a817105daa065729b465a0b87b202cbad5fc570d20cfd31d6e81505ea4ace32319933791481ca121a1beb35b5e3dfcc5582dd399ba54cea8933edaa67f9b95c14888e9b6248e5243cc7f06b1440634c2cbee50ca634542f4bf1235563cff84cc9a64454b031dfb2228c96a8825163dad77b389ea886d841a', 2, 3, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/write-probe', 8, '\x00', 6, 2, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/present/l7qyvosr05z5bt07dtozliyuv', 9, NULL, 0, 0, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/x0l8l1xwa4vzzw6eh0879n5tp/cluster/leaders/manager', 10, NULL, 0, 0, 0);
ALTER TABLE ONLY public.leastwise_counter
    ADD CONSTRAINT leastwise_counter_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.leastwise_keys
    ADD CONSTRAINT leastwise_keys_pkey PRIMARY KEY (revision, key);
ALTER TABLE ONLY public.leastwise_leases
    ADD CONSTRAINT leastwise_leases_pkey PRIMARY KEY (id);
CREATE INDEX leastwise_keys_by_key ON public.leastwise_keys USING btree (key, revision DESC);
CREATE INDEX leastwise_keys_by_lease ON public.leastwise_keys USING btree (lease) WHERE (lease <> 0);
