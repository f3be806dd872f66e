// A call of gRPC has the HTTP status 200 even if it fails. Its own status is in the trailers, or in the headers if the
// answer has nothing else. The rules of HAProxy do not see trailers; only a filter can find them in its buffer.

const UNKNOWN = 2;

/** The codes that stand for a status of 500 or above in google/rpc/code.proto. */
const SERVER_FAULTS: ReadonlySet<number> = new Set([UNKNOWN, 4, 12, 13, 14, 15]);

export function isServerFault(grpcStatus: number): boolean {
  return SERVER_FAULTS.has(grpcStatus);
}

/** The fields of the access log. The status is -1 unless it was read. */
export const GRPC_LOG_FIELDS = '"isGrpc":%[var(txn.is_grpc,false)],"grpcStatus":%[var(txn.grpc_status,-1)]';

/** For the backends of gRPC whose calls are judged. A call whose status is not found never counts as a success. */
export const GRPC_STATUS_LINES = [
  `http-response set-var(txn.grpc_status) int(${UNKNOWN}) if { status 200 }`,
  "http-response set-var(txn.grpc_status) res.hdr_val(grpc-status) if { res.hdr(grpc-status) -m reg '^[0-9]{1,2}$' }",
  'filter lua.grpc_status',
];

/** Looks at each block of a buffer that ends with trailers. A block takes at least 8 bytes. */
export const GRPC_STATUS_SCRIPT = `local GrpcStatus = { id = 'gRPC status', flags = filter.FLT_CFG_FL_HTX }
GrpcStatus.__index = GrpcStatus

function GrpcStatus:new()
  return setmetatable({}, GrpcStatus)
end

function GrpcStatus:http_headers(txn, message)
  if message:is_resp() then filter.register_data_filter(self, message.channel) end
end

function GrpcStatus:http_payload(txn)
  local last = txn.sf:internal_htx_blk_type('tail')
  if last ~= 'HTX_BLK_EOT' and last ~= 'HTX_BLK_TLR' then return end
  for place = 0, txn.f:internal_htx_size() // 8 do
    local block = tostring(place)
    if txn.sf:internal_htx_blk_type(block) == 'HTX_BLK_EOT' then return end
    if txn.sf:internal_htx_blk_hdrname(block) == 'grpc-status' then
      txn:set_var('txn.grpc_status', tonumber(txn.sf:internal_htx_blk_hdrval(block):match('^%d%d?$') or ${UNKNOWN}))
    end
  end
end

core.register_filter('grpc_status', GrpcStatus, function(copy) return copy end)
`;
