module load

go 1.19

require holdfast.invalid/holdfast v0.0.0

replace holdfast.invalid/holdfast => ../../clients/go
