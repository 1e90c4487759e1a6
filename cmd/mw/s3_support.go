package main

import (
	"github.com/mwqueue/mw/internal/data/blob/s3"
	"github.com/mwqueue/mw/internal/data/blobstore"
)

// Only this program links the S3 client. Other programs reach an S3 store through a master.
func init() { blobstore.OpenS3 = s3.Open }
