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
CREATE FUNCTION public.leastwise_v1_txn(request jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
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
        PERFORM FROM leastwise_leases WHERE id = held;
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
INSERT INTO public.leastwise_counter VALUES (true, 8, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/head', 2, '\x4c574556010200000f3da6a5a525af966519f5858b0886b7d1932e3a41348bd6241f09f8b15478def8e3327e111068b6422bdf4276e7b8310000000000000002000000000000000000000000000000004c5746520500000000000000000000950000000000000001000000000000000100000000056da7fa57218994df6466ff9e3ebce9856b01b21de2b8318ad8c50b20694235446bb5c699c12d69a8f7a26b1770681db45d63a6afbc0189a429fab11bf681dc9cfc69923161a4eff49234416ed7505b8852595a923b4bb9cd4ffedf299644da0f166c0011e8a5105a50f1902cfa5655e5a884a13675d6b20c58b8d913f6654a89151a7b36efe4b86581fd3d75c18a7af972004733fff6e346256cb39924a2adf1502ce04a5c33ae66', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/roster', 2, '\x4c57454b0101000000010f3da6a5a525af966519f5858b0886b720323939376365363264326563656233646666346336323939343039363735623852a588e9be22e83499191060a9592f3a5a007d6bc857993e006f9288fd61730d00ee33b1ef035345111b45a36e64f6443f492bc279f6a9cf53ca15b45bb016c8593656215273cf9194cf3b5bceaf88172e6d5f438f8cbcd24b10f2f09f93cccaa3509438609be21b291b54e2097731fa8aa409a4d0b8e2686d9804b954ee5066f597064df38709e69288a79a789e1bf1eb06692b565e90279c447b979deb567f53ee79e6c7d19f3f4f4a83bccc5eacbc4b7e1c62f2736b4b7516af8ac57d9052cd1453863f67e5fb282ce5b67dcc18cfb096c8efe662973af3e46ea648d00a801b2aa3586af8eee3d338b83712a13d3f510085383183385faa2f8d0413c7367618492f6765d69bff53257828a30393004c574556010400000f3da6a5a525af966519f5858b0886b70f142e0333d2ea4d4fa2893fbf052716b751cb915162e69451948b28234c7e490000000000000001000000000000000000000000000000004c5746520500000000000001000000220000000000000000000000000000000000000000c768eb0eb550b59933ef50e7ca81c0d2074125e196d4dd03d99df1c0cc93f01b163e948c8530424c903555c2e3e7a0c16301297962d8', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/snapshots/137b5873cd5257103cd09ec2561f6030/00000000', 2, '\x4c574556010300000f3da6a5a525af966519f5858b0886b782e9626c5b15eeedee95d3ec33e5a13cdd8c993098c51ab8c41f5cc01ff7f5470000000000000000000000000000000000000000000000004c57465204000000000000000000103b00000000000000010000000000000001000000002bf45cdadb3822062aba28acb01e90a4901930bd45b56a7845a0b2d4e50a0b103ab55a123838b1cb68335d23b167a9a67f389e0c5bb35a5b023f942df3c9e55133b909cf9f1ad2e7c642b46261b2a05ae8bfd25bd3ce7122b0043550b5e648de57b41961702a54ea71e5d47fd31bd47e996b70df0f90dbb0bd603af2dc86e75ad78e8a3db6cdc8bdd25b29b1c560bee8bab43934ef2668f52784c4f0a954a432208e8c552531bbf514ca95877f440c3cd5cc4d11e5392e1e4614b55a5cc209a2dadade90c1ea504212e6878ff9d7ae302341d915d9bc4e340e5939609e35a9d80ffeb25ce8dfe9d135777c7598137693cb3a8e61c931ab06f9c67a93a6c9134a28c93072f0c4ca32334be040b4433d1c68bd156ca3040cf8a0f0d6ce6d2871c86591dbffb9c62e2a705d9d0ae0bf5e845e3591a7edbd663ad35540c8ff8aabb578ec61e92dfe5d977b79e7bc1a72eb1cbca697112a06335db40823c9e5534c45070cda4c5211ffcc483a962c2737a99c5c10238d0e3cd2da62602838a9ec5e49bf2b413c3fb550507e4f10a40f1b10684966220eb8a315276c98558ff434a6807efce6860db863c00d1b448d3e1f10f63d95ec300a734d3f35cacc9780c94f6993dfbd34c2539aa32c68b865c5096116d2b7e4a63e6edccf03ece7db0148d3b9d9646f75d7d2d9e444852917cff3ed281afe669003b1df7fc18a86afb8db63282309f4955428a6f15463db0cd4f5bafdb4630aa990cde16d07881b633f17aa479a17973fb8e681a8dc6ba9a294e64e55b20a12f7bda4dce7d7cb2c41761c0695c9b2e48e5c5ee0c74adc20a7123bb5d5466866886d6cc318b873556567377006b3857b5b8f96e124da6878f900e4aff390f934b11061e5ad1e3e198b4efbedf59b6d3df1279c8d1753291d0e10e6648aed7fe182bdb64a439060dd9a6082fddb6ba7c5aa5f051a9dca352199b5ec2bca8dc9422d707f46bc6b8e73daf92e3e116526cb8b9beff0ed9df7f2120d5803cc79c70883b1d0b2065f9c98385c12a3637e28f455b633e3f8168003f9407fe9e1d670f1e68787bcf2c2220bb32c7cfdb3a7d63fa3a6e684b47debc65e4ff1ddf29ca6e46317a64bc2a15e6693dc806c222e243b3f21a33eab86f1ce2811d35cba02e6c54fce1095a76b518286fda82a22c373c4c41b228dbb1295ea7dc2de54e3b667bb08082b2eaa49e3ddb7b239b5eeee5e752bc5196f152db670119f26dc7147ea89fc58bc2ddc715db276eef0a6879b53bc195b3b023a1b338b7f965794520b14b1da989851f0b72444290c30bbd0b564b656d4323fe4b68012e2bae36cd3a291c1c2787162b99cbe2af1f8f87e79f26fc0aa263ae7fcdff19313096e30562ea1b4a3b3841a95c0b8cc8abfa3751e7a8424a8202afb1e55f2a171e2885a74e0d28812a552658f8a07ffa9716de88a44825bf7b087b6889ed3f880142f617b94c057141641cd9d24a2c43927f1d8f9037d03ad44a41522dd8c14983516833a6287a455d2a72f0180d66a4a4d88f78404ab5d52bdb844e836c9f6f63000ddf57730795df43257298ebb7646b9d494244e5435f32f160361c7b98285b4ae6e4477c0e5f6d9856dde0524edb675a3dac6a27c739498fb32626f8a44e0d405cbffe7893131966841d42360068e14920685802ee2c1f4e72772084561defd68acba5080250c117067dd888dbbf5a55368a37cefde180e16f8f51e4d1c11a7ee30fb4f75f7a3135f0e6496585281f2127482b92914faa62a4da224d8c92391b3025bc8f5607445d36918fb4fca81e701e4e37f8e5d273b3c5a8e5115da016ffa069fc4578ace84957d81abdadbc07e94ec42beea063938931fda4063df77d0ef1ccd51dbfb6109e3170293b6638dadc27ae82f96debcc8ca039441b8d06a59bf97b4de64d45286a6ab8ca87cd29c52c8b7c38a79bb3fde9b13da7570c0f3967b49ef55e075b49dfb07530b91436e7b0c777096ef3970692a66f0b77c58a08d0cc68637f19ace9c5eebd387c1fb4467eb3013505f987d57dedf5acd641c6f985a3e647e447060c4e070143ad459a8011d389b0604e15597be1ff87d9924cafe69d2c16fa84513d2ea3c951191db0784832a9c3ceec3c6489bdcc9ffb31bde80f6db9b36bbf0467ac31e3f6a9099f94925067e9bcc1f3b14881161894d70aa3843ac35efb79c5552e2379a05b99924dd1d6f3a81f39b5da6f742439170b6b1ec217f5d35f8871bb101044e9ca9a1335fa5c3dba197777cdbbfab80ebef43b262f6491021b67d0fd96944d967b471bf5beeeb901f32e6390f94f3eb9af4f761a85952748457e22b9ea632006301ea642cd02afe8bc98da21a06ed0d1f6fc5823b53bd4801bbb9ae4f20dbcc43f32e2c872ff23bbdae9810032c37dd3124862a76903178b1e4908e946c50891eee1a75c5546869e92e4b1542973b05b2abe59d706fe8da4dfc976e89117c2f3bf73dd731e52998ae9daef4af6439de7595ef63bdb50a044e8029de1781b614f556ebf0435e78b4ce90275d61a899689c41c5aac8bd23a8ee9dfbe432bf9ff072711f5bc6cd5003974a2fce003c4b1df69ec071926c031f8ffb8dccb1d26411088e82df306b7e899dd34b72d854e6e09ba681416a0087183534c355b073635bc4ab3792442e0bc0e8647c88875b822c6c50d32577ddc786fe953b610d5b83bcb900f6764371bb5df225dd5cf4423c2e3ba82fe9f3f5a357e639c47033cb5810ad7b5d8d03402c4ca3b1bd5b2f5ad4d76adb0efdb88c7b31b01ceb339590f80157d4c57fb3995846b375bc32ca0b8aeddd26b08b0fd37e2af18a4bcd48ed4bd41cd9ed457f6deb69535118cfde017444658df1860d3d019af126ced26ffa56640834b8318cbd991cd37196b157e014b624c665955bd6212241f889e01b5777f192889f07b918e2fbdd22091af2eb8c29df31b751b899b58e20b8beea8e08582547d2ba4b70c1a54fd4f16722df50e896a3fbe679a73e8f99357aec100a7adcc9653f0387fbaf80ed62290b3374d4c92c261d5be7659b82ede869b1232c2c43a217a65089a3886f9ab0f233b1cbcebd5154494b2ac33feaa6fdd2bc8f619c5a372f3f7e32f848a6b21ce6d5d1951b32eabece6ebccebf5633063aed6ef5dc3a33507335931a7d89262efb36c78de47f4d3a4f83832caefb5a368eeaf2ed309c7518604275eddaec84566b0ba7a5c345a0b5fbbe1666e02ec48a0639b50f6c49d765fc465ad4f7538c6eaa074b5d3458ee2cec3fa8acf3d67297ab63f2896967cdb54ce4ce593b05fd83eae8aaf3265a32771a53e8cf77fd30e3b20fa85a0733323ff9644701712a71181b793fbdc9bb4e7cf2463cd44a257df9b6a8da3fe85e8c49f211624602fbd80ca138da5f69cd15a651e36dc6bf8aea05a0950fd37dba8c847b793b4370b4ebe69b0eabee15ea7af388ac46866455ef5e3e19f24e251947628037053f52d97abc3520fb7535e0ae575f1e4e158aafd5d91fd55ac2f0627bcf3dcd3faf3850ab517b40f566014cb7566e4ace38f8dfa583a6f27cbbcf7433c64791acaf877671d0f9bb76b9f03069f5836800a782ee479d22a3239294780c65ffde599a8507db13d4f331798bb8ace27ac2672d262fed899c06e1fbfff0fe4875e127eda774a22755b5b4ea586b11a5b95305c3b32c85161988099f6c8e94bcc8f4bd20ae0c0ef11a9d4fa10f6494a11284d3cf4709eccc61213583b7597d442e367a018313f5b32d21084fc0ba97691a8548aa22375f8950df3b7a2023417260c34ae1a455d9084901203aa59100f6ec888c7c118bb77f033a45c700383f93211bc03073fe65c0351892debf797abc451c1d0416f180e178cce34d399893f73d80ca1ec333dd9b5dff5808ed6d0d35887f5c3e33562866e4f8611107e387be000772e83eace2e4be7696d3dc4b04fc20355a60f9a193d8c2262a70fd7f71e00dab7b9d30baea027ae9d3fa5c483a99bb5f72fe3802c96ba3fa078fa343e95dd82168be7b73e042cf5252a1a1b825bfd542cf9861f1603b98f9b01166ebd17d9e9260b695ff445b396c7b07d4ef8da3bc56684023cf18281b700a88a768c8da90726c0129d65a9cba00f2f67d10e5b5e37057da1aff669b56cf296837fd4301e0f836da889782e6b1e0fc2c902d2030aabbe92cb2e20924444f8347649a3abcdb64c07134dc513c5f25efc8f4c5812f6dcde4440184841d7bc8fd649edfda8d228c88ad6cbc9f787b4ba9aef429ec4fa9decb8d63cff2d205370ae963295fa9383af9fd3d9d7a7dd8952a30e609f2917038b97513f86a6aa2a3a7fa0d0955d1cc3a6f7298e720d50284950b55f33eaf07067cd339783afacc57b127a4b7c4bf9614ebf1923afdded20602f5545f44d38454bcd33a9ec8fdce551bc5b857e6236dfeb2ec87b99eaad1f89ac7db99b8544c4c9b861b56653b9a86908dff220172d1f1e91906c1f047a4f8d4d66f062f033b2ff4eadafba4a7583638d94609373c0ca884aaa9817851414d3816502ac8f073386a4a388b1e8bc628bda320460287f5acd132a8e1a02431dc6d6fbf97c89677ede3f1262e2b8c41542d0ca2ea5c3a291f1df421c35432b6b997b1760a7e5259c7e6f3dda0c1622bc44b8620e5388bb6a2e69f35c637a3a0936a2b2340a64169ee11058bb582e4d6910ab7a1728b308e29cf684dbd02367e960360b1f6b29d955cee497e1ad570b596ee0437f28afa6b2a31fad76df0c6d2ee7283c6e4aea9aae78108600497f22ede2eea26535c298d46587b352d9a92ad2266ce9a03a32a48dbf2d69172584a305df352a3677c620dc98ffa56a6af0db0ed4977fcbe4182fb008512f6b2808a67ef683699da2fc199de698f51ec4bd099eacafb20f8247e110c3f2e63b4eaa3fabf0da51ece9047a5553ab261cef365b1f6a25fcd292917cada50272277b8f97e3da3bbfb1d8efaeda7daf19ebce7da7f091dec6e7946f888360cf3ac68c950e9b2c3402ebd8f5c05d154a8a886474929df7505fcfe2f59ef5e81df5c3f9b7f22c819f4105adc65f03f1076d01ed4ea4762ddf889e201c19ebf80feaabd7bfa4d20d544cf82c319aeb96ead8054534f5a8f553f714cbd8e7753a978e2d9c71d20fe9ddfd4024c67298fa194ecbf5e7951badada201ea41fdfffe9be1a579ff1591b164c7394333283e830babba352efeea0bf977260beeb13f51e96242eea341f0e2606f88573bffe81d0655222502ec456f98d0027b7f7b928eadecdd955da29e9543eeb52742c5c2bf5fce79de8b85d0beecacb4d29890d0526f80c668ec705bc5d0607e8b5d4a201f7f3030f80e4d00a47af38b97d434767cbe4d9623f61218e21aac3ba8dc42f8d5f572d22794744af42813ce6c007584eb9a159ba6738301ef70bcba19af2b8a2cbbc24c5c5342e17e6222bb10f8f9028b8bccfef137d79a71fe02b3c8dcf5e0e2ef481ba7dccbe6b805f609179ef1ca2f2af3ed11f64ecdcb5a7199b82c3db1fe74847cc20131f9bcdfe9f1fccc84ad76f766e3deb521081384ded53a809080a639fadcfa5c5241cbbc9f1fba01f010c5c468576838db2f0eef59c114db247b644993aa936319a3b917045b239e2f4e0e50c6db1858c6215906fa497e31f23e64eacda3a0b44db47d2c54a622091215bdceffdd59008d8733ae36d76f4ddddc62e4fca3ffb6eaf9629faf881beea97ae00f03446bcba99823571d6c67fba31c6f3ef0e37d9c18046a5234a107c7bf6bb75f063f6c60ca6f92f82bdb8f3476e474db5ebd9404817323ea7aafe75c83c1779291df2b811481cae7512426d39b423a6cedea7010774720bac5e3b93ff32267890d4db1d8148de947cecc9f42d9a0a731961d498d7cfd14737cb070b7ca0944b60e227', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/claim/keys/2997ce62d2eceb3dff4c6299409675b8', 2, '\xdf1f019b51902de221fc0d4e885c15ba1b27c8a554724caff6edbea0bd2bfdbd03ff5e4ebb98fd49f55a24aae7cd3e619d103a973432f6d6906cdb98608a290f6204217b3e6b94b74e4efa35caac45f2450cad76a37ea1cea5b0b2aa8cd9efeddada6536f67da90f0e295b92857a507140350bf915b89455b8ed32ba262cdcc0675c4fb275dc24c1d8eba8828ac683770dff5c945fc2abeaf99b6d2bf94942dd145da290e505321b6ff1e2b908ee1d9cc57901f1196a5a3389034ed4650ca7734866b480049fc10315fe9124ab942f221faafaa3a80f3a', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/claim/cluster', 2, '\x69387430323134376e657634386563393576657a6b6c713678', 2, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/frames/0000000000000002', 3, '\x4c574556010100000f3da6a5a525af966519f5858b0886b7f5a91d08d4d84919d1658bcda66e485255070ee462a03fb28799387e47a79e2d0000000000000001000000000000000000000000000000004c574652010000000000000100000089000000000000000200000000000000010000000010495e31ae8364a017c78024b9a67a6ef4aa30c04b51d2c00bc524bb80bcd270a488ddb322cb7811fcb624dfe9a25e0d34fa887659c7c97afdfc88d1fe2059dcf03435e9b41f604880e5eca4c4c09bc903975906db3fb1f40bfb0885d27254711cea31cd9efa4bb07d9729c42c4bfe1f29b4364996f4ac4666af4f1e2fee0b126f9384bddd71ac213ec05237c886fb630bd2d1a0f22ced0ca3510214b6', 3, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/head', 3, '\x4c574556010200000f3da6a5a525af966519f5858b0886b703ce81f0dad24a3656877bbc6049daa5b2e0f86fc9bf80d7a320c8d200fd67980000000000000003000000000000000000000000000000004c5746520500000000000000000000950000000000000002000000000000000100000000b8a7cb34f7444dfe2d325fbaba69cc2e872e8283df0d91f60785b28a7f0523169d2a4aaa126b82f71934bb098149c3d73c56c584c99ef05feb72e7b0fa30e158a6619e85b7f03d8580ea0e0a97fff81e7759ff3e7ad47d88969370fc40df70db476700976724e7d061bf49c2c534f174802cb5ef9e354de8041d6827ff473d17979257af205947e15a60512a16ae8a7d80b600779374c472edbfbfd6be52bd8166beb323e7060f9d06', 2, 2, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/present/vjbikr9ejpt678gzktk0eyd7s', 4, '\xf93ad7c3de7f2717faeda78cab3574ce668894c227b075b34f976d0b80bcea8ea5652a7659bdbe0a434a73988d7e1f266b799c5309a012d121cdb7543b4aa89ce2ddebea194030f3f1c4b6f2bb40e00d9807f5913ebc0131d8bbb0ca90563dd161413da66a9ad7b01e4b0f2cef78feb232612005d097baece506377de34183e5df57248781ddbe2c657d324a1c0b2feea0f6c4aae926aa67', 4, 1, 1452994964591384139);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/leaders/manager', 5, '\x3239393763653632643265636562336466663463363239393430393637356238', 5, 1, 2711035142238577289);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/frames/0000000000000003', 6, '\x4c574556010100000f3da6a5a525af966519f5858b0886b70364ed063723d2243dffe35485684a38574cad677a8b1962f1f4a9fbcad43950000000000000000286fb630bd2d1a0f22ced0ca3510214b64c5746520100000000000001000000a40000000000000003000000000000000186fb630b5a67b80558b059d0e23fdd4f0d7ea472ab5c11d0341afe8cfb27802c1dd29d7c65ddfc9e64685b04ff32cfc5ec5fc6fe5b250b4eff4b43e58655bb4d6e9b4f5a172e644d4801e98348ff4579bd7db3299e166c4f7df0cb240a88f7d2b013b3c877b965437b18b82803660ab69a77c394836953b412dbfa5aa94f9c954c69cc0e888e596079644ec75ea93437a3aa3fbca9bc8f16776662542785a61ee83d4a67d5487e9e184640538a1e8b3c7288dffd858282a3e6d7e634', 6, 1, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/head', 6, '\x4c574556010200000f3da6a5a525af966519f5858b0886b78f6008018d5780dabe857a4a423adb675eff266199dcc1b428f7f2ea7a2d366a0000000000000004000000000000000000000000000000004c5746520500000000000000000000950000000000000003000000000000000100000000653112b1dbf7ecc28e93dd06a1d09dce262cde80746d867abd77334b15f55970f58789e170e1f9c8a0bd5966c20963567e6d75434a761663c8129481f0578a555805085ef92df781273137a4f5108618fe5276a5d9d4933f04f197f00904ae4b84f7f00fcdf210a3f4274bf17a38fc775c1f0a8439fbf1a52e3b62bccb5bd2c3024681ab9e533ebecf2bfb3e42bacef82e07c98646acfd0722a1caba0d0e6d9832b18810276a34f9f2', 2, 3, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise-replicas/present/vjbikr9ejpt678gzktk0eyd7s', 7, NULL, 0, 0, 0);
INSERT INTO public.leastwise_keys VALUES ('/leastwise/i8t02147nev48ec95vezklq6x/cluster/leaders/manager', 8, NULL, 0, 0, 0);
ALTER TABLE ONLY public.leastwise_counter
    ADD CONSTRAINT leastwise_counter_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.leastwise_keys
    ADD CONSTRAINT leastwise_keys_pkey PRIMARY KEY (revision, key);
ALTER TABLE ONLY public.leastwise_leases
    ADD CONSTRAINT leastwise_leases_pkey PRIMARY KEY (id);
CREATE INDEX leastwise_keys_by_key ON public.leastwise_keys USING btree (key, revision DESC);
CREATE INDEX leastwise_keys_by_lease ON public.leastwise_keys USING btree (lease) WHERE (lease <> 0);
